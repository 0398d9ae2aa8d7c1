"""The parts of tests/bench/growth."""
