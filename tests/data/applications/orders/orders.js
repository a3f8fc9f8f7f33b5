// Takes orders by POST. Each takes 400 ms, as a call to a payment provider would.
const http = require('http');
let leaving = false;
const server = http.createServer((request, response) => {
  let body = '';
  request.on('data', piece => { body += piece; });
  request.on('end', () => {
    if (request.url === '/healthz') return response.end();
    const isOrder = request.method === 'POST' && request.headers['content-type'] === 'application/json';
    response.statusCode = isOrder && JSON.parse(body).item ? 201 : 400;
    setTimeout(() => {
      if (leaving) response.setHeader('Connection', 'close');
      response.end();
    }, 400);
  });
}).listen(8080);
process.on('SIGTERM', () => {
  if (process.env.ON_SIGTERM === 'exit') {
    // Waits for an order, so that the test does not depend on luck.
    server.once('request', () => setTimeout(() => process.exit(0), 200));
    setTimeout(() => process.exit(0), 2000);
    return;
  }
  leaving = true;
  server.close(() => process.exit(0));
});
