# Listens at once, but has no pictures for its first 4 s. Only /warm tells.
require 'webrick'

warm_at = Time.now + 4
server = WEBrick::HTTPServer.new(Port: 8080, AccessLog: [])
server.mount_proc('/healthz') {}
server.mount_proc('/') { |_, response| response.status = Time.now < warm_at ? 503 : 200 }
trap('TERM') { server.shutdown }
server.start
