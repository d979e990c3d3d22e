// Usage: node application.mjs ENDPOINT [ID:PORT...]
// Reads the service `job` and the configuration, and registers the given instances. Prints a line when it is ready.
const { connect } = await import(new URL('../../../dist/client/index.js', import.meta.url).href);

const [endpoint, ...instances] = process.argv.slice(2);
const client = connect({ endpoints: [endpoint], timeoutMs: 60_000, dialTimeoutMs: 60_000 });
await client.resolve('job');
await client.config(instances.length === 0 ? '/config/web/' : '/config/job/');
for (const instance of instances) {
  const [id, port] = instance.split(':');
  await client.register('job', { id, address: '127.0.0.1', port: Number(port), hold: true, ttlSeconds: 2 });
}
console.log('ready');
setInterval(() => {}, 60_000);
