// Watches a configuration as several instances and prints each update as a line of JSON. The instances reject a `pool`
// above 40.
import { connect } from '../../dist/client/index.js';

const [endpoints, prefix, ...names] = process.argv.slice(2);
const client = connect({ endpoints: endpoints.split(','), timeoutMs: 60_000, dialTimeoutMs: 60_000 });
const validate = (value) =>
  Number(value.pool ?? 0) <= 40 ? { value } : { issues: [{ message: 'at most 40', path: ['pool'] }] };
const schema = { '~standard': { version: 1, vendor: 'test', validate } };
for (const instance of names) {
  const config = await client.config(prefix, { instance, schema });
  void (async () => {
    for await (const value of config) console.log(JSON.stringify({ instance, value }));
  })();
}
