# The simulation replaces the HTTP request, so these are never contacted.
desk: {url: "http://desk.invalid"}
prometheus: {url: "http://prometheus.invalid"}
