// Sends server-sent events, which never end. It needs 4 s to start.
const http = require('http');
const server = http.createServer((request, response) => {
  if (request.url !== '/events') return response.end();
  response.writeHead(200, {'Content-Type': 'text/event-stream'}).write('retry: 1000\n\n');
});
setTimeout(() => server.listen(8080), 4000);
process.on('SIGTERM', () => {
  // Node 18 would go on serving the connections that clients keep.
  server.prependListener('request', (request, response) => response.setHeader('Connection', 'close'));
  server.close(() => process.exit(0));
});
