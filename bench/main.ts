/** `npm run bench -- NAME [options]`: benchmarks Roster against etcd on the same host. */

import { benchRegistrators } from './agents/registrators.ts';
import { benchRenderers } from './agents/renderers.ts';
import { benchBadDay } from './bad-day/command.ts';
import { benchCatalog } from './catalog/command.ts';
import { benchCommands } from './commands/command.ts';
import { benchConsole } from './console/console.ts';
import { benchCounting } from './counting/command.ts';
import { benchConsul } from './discovery/consul.ts';
import { benchDns } from './discovery/dns.ts';
import { benchXds } from './discovery/xds.ts';
import { benchFleet } from './fleet/command.ts';
import { benchKubernetes } from './kubernetes/command.ts';
import { benchLink } from './link/command.ts';
import { benchOutages } from './outages/command.ts';
import { benchHaproxy } from './renderer/haproxy.ts';
import { benchReleases } from './renderer/releases.ts';
import { benchRender } from './renderer/render.ts';
import { benchReport } from './report/page.ts';
import { benchRoutes } from './routes/command.ts';
import { benchBigRead } from './store/big-read.ts';
import { benchCatchup } from './store/catchup.ts';
import { benchChildren } from './store/children.ts';
import { benchCores } from './store/cores.ts';
import { benchGoClient } from './store/go-client.ts';
import { benchHandshakes } from './store/handshakes.ts';
import { benchOverwrite } from './store/overwrite.ts';
import { benchPut } from './store/put.ts';
import { benchSnapshots } from './store/snapshots.ts';
import { benchStart } from './store/start.ts';
import { benchTable } from './suite/table.ts';
import { takeEtcdFlag } from './support/etcd-binary.ts';
import { killAllServers } from './support/servers.ts';

const benchmarks: Readonly<Record<string, (args: string[]) => Promise<void>>> = {
  put: benchPut,
  goclient: benchGoClient,
  catchup: benchCatchup,
  overwrite: benchOverwrite,
  bigread: benchBigRead,
  table: benchTable,
  report: benchReport,
  catalog: benchCatalog,
  children: benchChildren,
  commands: benchCommands,
  console: benchConsole,
  consul: benchConsul,
  cores: benchCores,
  dns: benchDns,
  xds: benchXds,
  snapshots: benchSnapshots,
  render: benchRender,
  renderers: benchRenderers,
  registrators: benchRegistrators,
  fleet: benchFleet,
  handshakes: benchHandshakes,
  haproxy: benchHaproxy,
  kubernetes: benchKubernetes,
  outages: benchOutages,
  'bad-day': benchBadDay,
  releases: benchReleases,
  routes: benchRoutes,
  counting: benchCounting,
  link: benchLink,
  start: benchStart,
};

const [name = '', ...args] = process.argv.slice(2);
const bench = Object.hasOwn(benchmarks, name) ? benchmarks[name] : undefined;
if (bench === undefined) {
  console.error(
    `usage: npm run bench -- ${Object.keys(benchmarks).join('|')} [options]\n` +
      '  --help after a name lists its options\n' +
      '  --etcd PATH compares with this etcd instead of the one on the PATH',
  );
  process.exitCode = 2;
} else {
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => {
      killAllServers();
      process.exit(1);
    });
  }
  await bench(takeEtcdFlag(args));
}
