# Serves searches below some prefixes. It logs each other request as an error, with its query.
require 'webrick'

server = WEBrick::HTTPServer.new(Port: 8080, AccessLog: [])
server.mount_proc('/healthz') {}
ENV['PREFIXES'].split.each { |prefix| server.mount_proc(prefix) { |_, response| response.body = '[]' } }
server.mount_proc('/') do |request, response|
  warn "error: nothing at #{request.unparsed_uri}"
  response.status = 404
end
trap('TERM') { server.shutdown }
server.start
