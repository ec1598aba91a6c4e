# Reduces an audit log to the requests of the kubelet on $node. A watch has an event at its start and one at its end.
[inputs
  | select(.user.username == "system:node:\($node)")
  | select(.stage == if .verb == "watch" then "ResponseStarted" else "ResponseComplete" end)
  | .seconds = (.requestReceivedTimestamp | (.[:19] + "Z" | fromdate) + ("0" + .[19:-1] | tonumber))]
| sort_by(.seconds)
| .[0] as $first
| "# \($first.userAgent)",
  (.[] | "\((.seconds - $first.seconds) * 1000 | round / 1000) \(.verb) \(.requestURI | split($node) | join("$node"))")
