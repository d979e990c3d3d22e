/** `npm run bench -- NAME [options]`: benchmarks of Roster beside etcd, on the same machine. */

import { benchRegistrators } from './agents/registrators.ts';
import { benchRenderers } from './agents/renderers.ts';
import { benchBigRead } from './big-read.ts';
import { benchCatchup } from './catchup.ts';
import { benchChildren } from './children.ts';
import { benchConsole } from './console.ts';
import { benchConsul } from './consul.ts';
import { benchCores } from './cores.ts';
import { benchDns } from './dns.ts';
import { takeEtcdFlag } from './etcd-binary.ts';
import { benchFleet } from './fleet/command.ts';
import { benchHaproxy } from './haproxy.ts';
import { benchKubernetes } from './kubernetes/command.ts';
import { benchOutages } from './outages/command.ts';
import { benchOverwrite } from './overwrite.ts';
import { benchPut } from './put.ts';
import { benchReleases } from './releases.ts';
import { benchRender } from './render.ts';
import { benchReport } from './report/page.ts';
import { endAllServers } from './servers.ts';
import { benchSnapshots } from './snapshots.ts';
import { benchStart } from './start.ts';
import { benchTable } from './table.ts';
import { benchXds } from './xds.ts';

const benches: Readonly<Record<string, (args: string[]) => Promise<void>>> = {
  put: benchPut,
  catchup: benchCatchup,
  overwrite: benchOverwrite,
  bigread: benchBigRead,
  table: benchTable,
  report: benchReport,
  children: benchChildren,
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
  haproxy: benchHaproxy,
  kubernetes: benchKubernetes,
  outages: benchOutages,
  releases: benchReleases,
  start: benchStart,
};

const [name = '', ...args] = process.argv.slice(2);
const bench = Object.hasOwn(benches, name) ? benches[name] : undefined;
if (bench === undefined) {
  console.error(
    `usage: npm run bench -- ${Object.keys(benches).join('|')} [options]\n` +
      '  --help after a name lists its options\n' +
      '  --etcd PATH compares with this etcd instead of the one on the PATH',
  );
  process.exitCode = 2;
} else {
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => {
      endAllServers();
      process.exit(1);
    });
  }
  await bench(takeEtcdFlag(args));
}
