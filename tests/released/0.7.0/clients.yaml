clients: {stop: "touch ~/stopping; until test -e ~/stopped; do sleep 0.1; done", start: "rm ~/stopped"}
