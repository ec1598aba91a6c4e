# Plugins that their authors have published, sorted by name. `kperf-host plugin search` reads this list. To add yours, see
# "Sharing" in docs/plugins.md. An entry is no review of a plugin's code.
