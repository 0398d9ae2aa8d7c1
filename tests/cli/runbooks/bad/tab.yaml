title: x
steps:
	- id: a
