// Hands out a random session. It needs 7 s to start, which is longer than its preStop hook sleeps.
const crypto = require('crypto');
const server = require('http').createServer((request, response) => response.end(crypto.randomUUID()));
setTimeout(() => server.listen(8080), 7000);
process.on('SIGTERM', () => {
  // Node 18 would go on serving the connections that clients keep.
  server.prependListener('request', (request, response) => response.setHeader('Connection', 'close'));
  server.close(() => process.exit(0));
});
