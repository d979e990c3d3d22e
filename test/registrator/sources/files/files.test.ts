import { mkdir, mkdtemp, rename, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Heartbeats } from '../../../../health-checks/heartbeats.ts';
import { resolveAnyAddress } from '../../../../health-checks/resolver.ts';
import type { Logger } from '../../../../lib/log/log.ts';
import type { AgentService } from '../../../../registrator/service/service.ts';
import { createApiSources } from '../../../../registrator/sources/api/sources.ts';
import { FILE_BYTES_MAX, FILES_MAX } from '../../../../registrator/sources/files/read.ts';
import { FileSource } from '../../../../registrator/sources/files/source.ts';
import { eventually, pause } from '../../wait.ts';

let directory: string;
let source: FileSource;
let isReady: boolean;
/** Every report from the source, in order. */
let reports: { file: string; services: readonly AgentService[]; complete: boolean }[];
let errors: { file?: string; reason?: string }[];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-files-'));
  isReady = false;
  reports = [];
  errors = [];
});
afterEach(async () => {
  await source.close();
  await rm(directory, { recursive: true, force: true });
});

function start(path = directory): void {
  const record = (fields: object): void => void errors.push(fields);
  const log: Logger = { debug() {}, info() {}, warn: record, error: record };
  const checks = { resolve: resolveAnyAddress, heartbeats: new Heartbeats() };
  source = new FileSource(
    {
      folder: path,
      hostname: 'h1',
      ip: () => '10.0.0.7',
      tags: ['site'],
      checks,
      consul: createApiSources(undefined, false).files,
    },
    log,
  );
  source.start({
    set: (group, services, complete = true) =>
      void reports.push({ file: group.slice(group.lastIndexOf('/') + 1), services, complete }),
    setHostChecks() {},
    ready: () => {
      isReady = true;
    },
  });
}

const service = (port: number, extra = ''): string => `[[service]]\nname = "db"\nport = ${port}\n${extra}\n`;
const findLatestPorts = (file: string): number[] | undefined =>
  reports.findLast((report) => report.file === file)?.services.map(({ port }) => port);
const waitForPorts = (file: string, ...ports: number[]) =>
  eventually(`${file} publishes ${ports}`, () => JSON.stringify(findLatestPorts(file)) === JSON.stringify(ports));

describe('FileSource', () => {
  it('reads all files on startup, then reports ready', async () => {
    await writeFile(join(directory, 'a.toml'), service(1, 'attrs = { Zone = "a" }\ntags = ["x"]'));
    await writeFile(
      join(directory, 'b.json'),
      JSON.stringify({ service: [{ name: 'dns', ip: '::1', port: 53, protocol: 'udp' }] }),
    );
    await writeFile(join(directory, '.hidden.toml'), service(3));
    await writeFile(join(directory, 'notes.txt'), 'no service');
    start();
    await eventually('ready', () => isReady);
    // New files are read once they have settled, which can happen in any order.
    reports.sort((a, b) => a.file.localeCompare(b.file));
    expect(reports.map((report) => report.services)).toEqual([
      [
        {
          id: 'h1:db:1',
          name: 'db',
          ip: '10.0.0.7',
          port: 1,
          protocol: 'tcp',
          state: 'up',
          tags: ['x', 'site'],
          attrs: { zone: 'a' },
          origin: `file:${join(directory, 'a.toml')}`,
          unchecked: true,
        },
      ],
      [
        {
          id: 'h1:dns:53:udp',
          name: 'dns',
          ip: '::1',
          port: 53,
          protocol: 'udp',
          state: 'up',
          tags: ['site', 'udp'],
          attrs: {},
          origin: `file:${join(directory, 'b.json')}`,
          unchecked: true,
        },
      ],
    ]);
  });

  it('tracks writes, atomic replacement and removal', async () => {
    start();
    await eventually('ready', () => isReady);
    const path = join(directory, 'a.toml');
    await writeFile(path, service(1));
    await waitForPorts('a.toml', 1);
    await writeFile(path, service(2));
    await waitForPorts('a.toml', 2);
    await writeFile(join(directory, '.a.toml.tmp'), service(3));
    await rename(join(directory, '.a.toml.tmp'), path);
    await waitForPorts('a.toml', 3);
    expect(reports.map(({ services }) => services.length)).toEqual([1, 1, 1]);
    await rm(path);
    await waitForPorts('a.toml');
  });

  it('keeps a service registered if its file is removed and immediately rewritten', async () => {
    const path = join(directory, 'a.toml');
    await writeFile(path, service(1));
    start();
    await waitForPorts('a.toml', 1);
    await rm(path);
    await writeFile(path, service(2));
    await waitForPorts('a.toml', 2);
    expect(reports.every(({ services }) => services.length === 1)).toBe(true);
  });

  it('reads a new file before it removes an old one, even if the new one looks incomplete', async () => {
    await writeFile(join(directory, 'a.toml'), service(1));
    start();
    await waitForPorts('a.toml', 1);
    await writeFile(join(directory, 'b.toml'), service(2).trimEnd());
    await rm(join(directory, 'a.toml'));
    await waitForPorts('a.toml');
    expect(reports.map(({ services }) => services.map(({ port }) => port))).toEqual([[1], [2], []]);
  });

  it('reports an incrementally written file only once it is complete', async () => {
    start();
    await eventually('ready', () => isReady);
    const path = join(directory, 'a.json');
    const text = JSON.stringify({ service: [{ name: 'a', port: 1 }] });
    for (let end = 1; end <= text.length; end += 9) {
      await writeFile(path, text.slice(0, end));
      await pause(end === 1 ? 200 : 5); // The source reads the file after the first part, but does not report it yet.
    }
    await writeFile(path, text);
    await waitForPorts('a.json', 1);
    expect(errors).toEqual([]);
  });

  it('waits for a half-written file to be completed, even if it was modified in the current millisecond', async () => {
    const path = join(directory, 'a.json');
    await writeFile(path, '{"service": [{"na');
    const { mtimeMs } = await stat(path);
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Math.floor(mtimeMs));
    try {
      start();
      await pause(300);
      expect(errors).toEqual([]);
    } finally {
      clock.mockRestore();
    }
    await eventually('an error, because the file stays incomplete', () => errors.length > 0);
  });

  it('keeps the last valid version of an invalid file, and reports the error location', async () => {
    const path = join(directory, 'a.toml');
    await writeFile(path, service(1));
    start();
    await waitForPorts('a.toml', 1);
    await writeFile(path, service(99_999));
    await eventually('an error', () => errors.length > 0);
    expect(errors[0]!.file).toBe(path);
    expect(errors[0]!.reason).toMatch(/^service\[0\]\.port: /);
    expect(findLatestPorts('a.toml')).toEqual([1]);
    await writeFile(path, service(2));
    await waitForPorts('a.toml', 2);
  });

  it('rejects a duplicate ID and an oversized file', async () => {
    await writeFile(join(directory, 'a.toml'), service(1) + service(1));
    await writeFile(join(directory, 'b.toml'), `${service(1)}#`.padEnd(FILE_BYTES_MAX, '.'));
    await writeFile(join(directory, 'c.toml'), `${service(1)}#`.padEnd(FILE_BYTES_MAX + 1, '.'));
    start();
    await eventually('ready', () => isReady);
    // The files are read concurrently, so the errors can arrive in any order.
    expect(errors.map(({ reason }) => reason).sort()).toEqual([
      'service[1].id: duplicate ID "h1:db:1" for service "db"; give each instance a unique ID',
      `the file exceeds the limit of ${FILE_BYTES_MAX} bytes; split the file`,
    ]);
    expect(findLatestPorts('b.toml')).toEqual([1]);
    expect(findLatestPorts('c.toml')).toEqual([]);
    expect(
      reports
        .filter(({ complete }) => !complete)
        .map(({ file }) => file)
        .sort(),
    ).toEqual(['a.toml', 'c.toml']);
  });

  it('reads at most FILES_MAX files', async () => {
    const name = (i: number): string => `f${String(i).padStart(4, '0')}.toml`;
    for (let i = 0; i <= FILES_MAX; i++) await writeFile(join(directory, name(i)), service(i + 1));
    start();
    await eventually('ready', () => isReady);
    expect(reports).toHaveLength(FILES_MAX);
    expect(findLatestPorts(name(FILES_MAX))).toBeUndefined();
    expect(errors.map(({ reason }) => reason)).toEqual([`more than ${FILES_MAX} files`]);
  });

  it('waits for a directory that does not exist yet', async () => {
    const missingDirectory = join(directory, 'later');
    start(missingDirectory);
    await eventually('a warning', () => errors.length > 0);
    expect(errors[0]!.reason).toMatch(/ENOENT/);
    expect(isReady).toBe(false);
    await mkdir(missingDirectory);
    await writeFile(join(missingDirectory, 'a.toml'), service(1));
    await waitForPorts('a.toml', 1);
    await eventually('ready', () => isReady);
  });

  it('removes the services of a file that no longer defines any', async () => {
    const path = join(directory, 'billing.toml');
    await writeFile(path, service(1));
    start();
    await waitForPorts('billing.toml', 1);
    await writeFile(path, service(1).replace(/^(?=.)/gm, '#'));
    await waitForPorts('billing.toml');
    expect(errors).toEqual([]);
  });

  it('registers the valid services in a partly invalid file, and reports the file as incomplete', async () => {
    const path = join(directory, 'shop.yaml');
    const shop = (port: string): string =>
      `service:\n  - { name: pay, port: 8080 }\n  - { name: cart, port: ${port} }\n`;
    await writeFile(path, shop('eighty'));
    start();
    await waitForPorts('shop.yaml', 8080);
    expect(errors.map(({ reason }) => reason)).toEqual([expect.stringMatching(/^service\[1\]\.port: /)]);
    expect(reports.at(-1)!.complete).toBe(false);
    await writeFile(path, shop('8081'));
    await waitForPorts('shop.yaml', 8080, 8081);
    expect(reports.at(-1)!.complete).toBe(true);
    await writeFile(path, shop('eighty'));
    await eventually('the mistake is seen', () => !reports.at(-1)!.complete);
    expect(findLatestPorts('shop.yaml')).toEqual([8080, 8081]);
  });
});
