# Plugins that their authors have published, sorted by name. `kperf-host plugin search` reads this list. To add yours, see
# docs/plugins/publishing.md. Listed plugins have not been reviewed.
