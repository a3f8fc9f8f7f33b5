// Hands out a random session. It needs 7 s to start, which is longer than its preStop hook sleeps.
const crypto = require('crypto');
const server = require('http').createServer((request, response) => response.end(crypto.randomUUID()));
setTimeout(() => server.listen(8080), 7000);
process.on('SIGTERM', () => server.close(() => process.exit(0)));
