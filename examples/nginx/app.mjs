import { createServer } from 'node:http';

const [name] = process.argv.slice(2);

// The agent picks a free port, and registers the instance once it is listening.
createServer((_, response) => response.end(`${name}\n`)).listen(process.env.PORT, '127.0.0.1');
