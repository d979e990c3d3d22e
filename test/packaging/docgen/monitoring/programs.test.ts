import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type MetricDoc, parseExposition } from '../../../../packaging/docgen/monitoring/exposition.ts';
import { listProgramMetrics } from '../../../../packaging/docgen/monitoring/programs.ts';
import { TestProcess } from '../../../e2e/discovery/harness.ts';
import { freePort } from '../../../support/ports.ts';
import { type RunningRoster, rosterctlMain, rosterMain, startRoster } from '../../../support/roster.ts';

const findAddress = async (): Promise<string> => `127.0.0.1:${await freePort()}`;

function scrape(address: string): Promise<MetricDoc[]> {
  const read = async () => {
    const response = await fetch(`http://${address}/metrics`);
    const text = await response.text();
    expect(response.status, text).toBe(200);
    return parseExposition(text);
  };
  return vi.waitFor(read, { timeout: 45_000, interval: 100 });
}

/** `absent` lists the documented metrics that the process cannot expose. */
function expectDocumented(program: string, exposed: readonly MetricDoc[], absent: readonly string[] = []): void {
  const { metrics } = listProgramMetrics().find((entry) => entry.program === program)!;
  const listTypes = (list: readonly MetricDoc[]) => list.map(({ name, type }) => `${name} ${type}`).sort();
  expect(listTypes(exposed)).toEqual(listTypes(metrics.filter(({ name }) => !absent.includes(name))));
  for (const { name, labels } of exposed.filter((metric) => metric.labels.length > 0)) {
    expect(labels.toSorted(), name).toEqual(metrics.find((metric) => metric.name === name)!.labels.toSorted());
  }
}

describe('the metrics reference', () => {
  let store: RunningRoster;
  let directory: string;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-metrics-'));
    for (const name of ['services', 'conf.d', 'templates', 'backups']) await mkdir(join(directory, name));
    store = await startRoster(['--metrics', 'extensive']);
  });
  afterAll(async () => {
    await store?.stop();
    await rm(directory, { recursive: true, force: true });
  });

  /** The last argument is the flag that takes the address to scrape. */
  async function scrapeProcess(...args: string[]): Promise<MetricDoc[]> {
    const address = await findAddress();
    const running = new TestProcess(process.execPath, [...args, address, '--endpoints', store.endpoint]);
    running.child.stdout!.resume();
    onTestFinished(() => running.kill('SIGKILL'));
    return scrape(address);
  }

  it('matches a running member', async () => {
    expectDocumented('roster serve', await scrape(store.endpoint));
  });

  it('matches a running gRPC proxy', async () => {
    expectDocumented('roster grpc-proxy', await scrapeProcess(rosterMain, 'grpc-proxy', 'start', '--listen-addr'));
  });

  it('matches a running agent', async () => {
    const sources = ['--no-docker', '--files', join(directory, 'services'), '--ip', '127.0.0.1', '--allow-loopback'];
    const servers = ['--dns-listen', await findAddress(), '--xds-listen', await findAddress()];
    const exposed = await scrapeProcess(rosterMain, 'registrator', ...sources, ...servers, '--listen');
    expectDocumented('roster registrator', exposed, ['roster_registrator_kubernetes_leader']);
  });

  it.runIf(process.platform === 'linux')('matches a running renderer', async () => {
    const exposed = await scrapeProcess(rosterMain, 'confd', '--watch', '--confdir', directory, '--listen');
    expectDocumented('roster confd', exposed);
  });

  it('matches a running rosterctl backup', async () => {
    const flags = ['--every', '1h', '--archive', '--listen'];
    expectDocumented('rosterctl', await scrapeProcess(rosterctlMain, 'backup', join(directory, 'backups'), ...flags));
  });
});
