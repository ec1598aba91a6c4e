// Command hot_pods is a plugin for kperf-host. The host calls its exports; main never runs.
package main

import _ "hot_pods/wit_exports"

func main() {}
