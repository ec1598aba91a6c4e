# yaml-language-server: $schema=../../docs/schemas/incident.schema.json
# The API server restarts, and all clients relist. `command` is your own restart script, so allow it by name:
#   kperf-host run restart.yaml --set command=./restart-api-server --allow ./restart-api-server
# The command is terminated if it outlasts `during`. Its child processes end with the run, unless started with `setsid`.
incident: the API server restarts, and everybody lists again
variables: {clients: 50, command: ./restart-api-server}
periods: {before: 15s, during: 30s, after: 60s}
loads:
  - name: reads of one object
    rate: 20
    conns: auto
    requests:
      - request: {path: /api/v1/namespaces/$namespace}
disruptions:
  - name: restart
    command: [$command]
  - name: lists of all pods
    client: $clients
    conns: $clients
    requests:
      - request: {path: /api/v1/pods}
