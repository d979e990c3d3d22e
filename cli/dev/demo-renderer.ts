/** Renderers for `roster dev`. Like `roster confd --publish`, they report their files and their findings to the store. */
import type { Client } from '../../client/etcd/client.ts';
import { NodeReporter } from '../../client/presence/node-reporter.ts';
import { Publisher } from '../../confd/cli/publisher.ts';
import type { RendererHooks } from '../../confd/events.ts';
import { Renderer } from '../../confd/render/renderer.ts';
import { TrafficMonitor, type TrafficSource } from '../../confd/traffic/traffic-monitor.ts';
import { TrafficReports } from '../../confd/traffic/traffic-reports.ts';
import { silentLogger } from '../../lib/log/log.ts';
import { DEFAULT_POLICY } from '../../model/routes/policy.ts';
import type { RendererHost } from './workspace.ts';

/** Interval at which the renderer checks the rendered files. */
const RECONCILE_INTERVAL_MS = 10_000;

/** Runs until `signal` is aborted. */
export async function runDemoRenderer(
  client: Client,
  { host: node, confDir, countsFile }: RendererHost,
  hooks: RendererHooks,
  signal: AbortSignal,
): Promise<void> {
  const log = silentLogger;
  const reporter = new NodeReporter(client, { node, role: 'renderer', identity: '', log });
  const traffic = new TrafficReports(client, { node, identity: '', log });
  const publisher = new Publisher(client, { node, withOutput: true, reporter, traffic, log });
  const services = { client, routing: { policy: { ...DEFAULT_POLICY, allowLoopback: true } } };
  const renderer = new Renderer(client, { confDir, log, publisher, services, hooks });
  // A resource's `counts_file` would reject some valid values of $TMPDIR.
  const source: TrafficSource = {
    proxies:
      countsFile === undefined
        ? []
        : [{ proxy: 'nginx', path: countsFile, listServices: () => [], canSplit: () => true }],
    get catalog() {
      return renderer.catalog;
    },
  };
  const monitor = new TrafficMonitor(source, log, traffic);
  traffic.follow(source, monitor);
  try {
    await renderer.run({ mode: 'watch', intervalMs: RECONCILE_INTERVAL_MS }, signal);
  } finally {
    await monitor.close();
    await publisher.close();
  }
}
