# Plugins that their authors have published, sorted by name. `kperf-host plugin search` reads this list. To add yours, see
# "Sharing" in docs/plugins.md. Listed plugins have not been reviewed.
