# The first stage of an inspection, which asks the service manager.
op_inspect_unit() {
  binary='' pid='' text='' files='' maker='' runs_as=''
  facts
  put inspected yes
}
