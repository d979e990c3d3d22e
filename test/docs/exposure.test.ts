/** Checks the threat model's table of who can reach what, against the flags, the guides and running programs. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestDeployment } from '../e2e/fleet/deployment.ts';
import { freePort } from '../support/ports.ts';
import { type RunningRoster, rosterctlMain, rosterMain, startRoster } from '../support/roster.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';

const readPage = (path: string) => readFileSync(new URL(`../../docs/${path}`, import.meta.url), 'utf8');
const findAll = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map((match) => match[1]!);

const rows = readPage('reference/threat-model.md')
  .split('## Who can reach what')[1]!
  .split('\n## ')[0]!
  .split('\n')
  .filter((line) => line.startsWith('| '))
  .slice(2)
  .map((line) => {
    const [name = '', reach = '', guides = '', anonymous = ''] = line.slice(2, -2).split(' | ');
    return {
      name,
      reach,
      flags: findAll(name, /`(--[\w-]+)`/g),
      prefixes: findAll(name, /`(\/[^`]+)`/g),
      guides: findAll(guides, /\(\.\.\/([\w-]+\.md)\)/g),
      paths: findAll(anonymous, /`(\/[^`]*)`/g),
    };
  });
const findRow = (start: string) => rows.find(({ name }) => name.startsWith(start))!;
const listedFlags = [...new Set(rows.flatMap(({ flags }) => flags))];

it('lists every flag that opens a listener', () => {
  const reference = ['roster', 'rosterctl', 'agent', 'renderer']
    .map((page) => readPage(`reference/${page}.md`))
    .join('');
  const flags = findAll(reference, /^\| `(--[\w-]+)` \| `(?:URLS|ADDRESS|STRING|PORT)\S*` \|.*$/gm).filter((flag) =>
    /^--(?:(?:\w+-)?listen(?:-[\w-]+)?|api|metrics-addr|proxy-https?-port|allow-tcp-ports)$/.test(flag),
  );
  // It only sets the member's two listen flags.
  expect(new Set(flags)).toEqual(new Set([...listedFlags, '--listen-address']));
});

it.each(listedFlags)('names every guide that opens %s to other hosts', (flag) => {
  const opensMember = /--listen-(?:client|peer)-urls/.test(flag);
  const guides = readdirSync(new URL('../../docs', import.meta.url)).filter((file) => file.endsWith('.md'));
  const opening = guides.filter((file) => {
    const text = readPage(file);
    const hosts = findAll(text, new RegExp(`${flag}[= ](?:https?://)?([\\d.]+|\\[::\\]|):\\d`, 'g'));
    const isSetUp = opensMember && /roster (?:init member|join) .*--(?:address|members) /.test(text);
    return isSetUp || hosts.some((host) => host !== '127.0.0.1');
  });
  const listed = rows.filter(({ flags }) => flags[0] === flag).flatMap((row) => row.guides);
  expect(listed.sort()).toEqual(opening);
});

describe.skipIf(process.platform !== 'linux')('on a cluster with authentication', () => {
  const SECRET = 'hunter2-canary';
  const PRESETS = ['agent', 'application', 'backup', 'load-balancer', 'publisher', 'renderer', 'viewer'];
  const PATHS = [
    ...new Set(rows.flatMap(({ paths }) => paths)),
    '/kv/config/password',
    '/v2/keys/config/password',
    '/v1/kv/config/password',
    '/console/api/cluster',
    '/members/status',
    '/members/hashkv',
    '/members/confirm',
  ];
  /** Further views of what a listed path shows. */
  const DETAILS = ['/health?verbose', '/services/web/a', '/v1/agent/checks', '/v1/health/service/web', '/ready'];
  const ports: Record<string, number> = {};
  const children: ReturnType<typeof spawn>[] = [];
  let member: RunningRoster;
  let site: TestDeployment;

  function start(main: string, user: string, line: string): void {
    const env = { ...process.env, ETCDCTL_ENDPOINTS: member.endpoint, ETCDCTL_USER: `${user}:pw` };
    children.push(spawn(process.execPath, [main, ...line.split(' ')], { env, stdio: 'ignore' }));
  }

  /** The header makes the caller remote. */
  async function get(port: number, path: string, isRemote = true) {
    const headers: Record<string, string> = isRemote ? { 'x-forwarded-for': '192.0.2.1' } : {};
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers });
    return { status: response.status, text: await response.text() };
  }

  beforeAll(async () => {
    const names = 'peer metrics gateway proxy api agent dns xds renderer backup'.split(' ');
    for (const name of names) ports[name] = await freePort();
    const url = (name: string) => `http://localhost:${ports[name]}`;
    member = await startRoster(['--listen-peer-urls', url('peer'), '--listen-metrics-urls', url('metrics')]);
    ports.client = Number(member.endpoint.split(':')[1]);
    site = new TestDeployment(member.endpoint);
    for (const line of [`put /config/password ${SECRET}`, 'user add root:pw', 'auth enable']) await site.prepare(line);
    for (const preset of PRESETS) {
      const prefix = ['agent', 'backup'].includes(preset) ? '' : ' --prefix /config/';
      const node = ['load-balancer', 'renderer', 'viewer'].includes(preset) ? ' --node web' : '';
      await site.prepare(`user add ${preset}:pw --preset ${preset}${prefix}${node}`, 'root:pw');
    }
    const directory = site.directory;
    const check = { command: ['sh', '-c', `echo ${SECRET}; exit 2`], fall: 1, grace: 0 };
    site.write('services/web.json', JSON.stringify({ name: 'web', id: 'a', port: 1, check }));
    site.write('confd/templates/t', '{{getv "/config/password"}}');
    const resource = `src = "t"\ndest = "${directory}/out"\nkeys = ["/config/"]\ncheck_cmd = "cat {{.src}}; exit 1"`;
    site.write('confd/conf.d/t.toml', `[template]\n${resource}\n`);
    const listeners = `--api ${ports.api} --listen ${ports.agent} --dns-listen ${ports.dns} --xds-listen ${ports.xds}`;
    start(rosterMain, 'agent', `registrator --no-docker --ip 127.0.0.1 --files ${directory}/services ${listeners}`);
    const confd = `confd --watch --node ${member.endpoint} --confdir ${directory}/confd --state-dir ${directory}/state`;
    start(rosterMain, 'renderer', `${confd} --listen 127.0.0.1:${ports.renderer}`);
    const forward = (name: string) => `start --endpoints ${member.endpoint} --listen-addr 127.0.0.1:${ports[name]}`;
    start(rosterMain, '', `gateway ${forward('gateway')}`);
    start(rosterMain, '', `grpc-proxy ${forward('proxy')}`);
    start(
      rosterctlMain,
      'backup',
      `backup ${directory}/backups --every 1h --archive --listen 127.0.0.1:${ports.backup}`,
    );
  });

  afterAll(async () => {
    const running = children.filter((child) => child.exitCode === null && child.kill('SIGKILL'));
    await Promise.all(running.map((child) => once(child, 'exit')));
    await member?.stop();
    await site?.close();
  });

  it('opens only the listeners that were asked for, and only on loopback', async () => {
    const listSockets = (pid: number) => {
      const readLink = (fd: string) => {
        try {
          return readlinkSync(`/proc/${pid}/fd/${fd}`);
        } catch {
          return '';
        }
      };
      const links = new Set(readdirSync(`/proc/${pid}/fd`).map(readLink));
      // State 0A is a listening TCP socket, and 07 an unconnected UDP socket.
      return ['tcp', 'tcp6', 'udp', 'udp6']
        .flatMap((table) => readFileSync(`/proc/${pid}/net/${table}`, 'utf8').trim().split('\n').slice(1))
        .map((line) => line.trim().split(/\s+/))
        .filter((fields) => ['0A', '07'].includes(fields[3]!) && links.has(`socket:[${fields[9]}]`))
        .map((fields) => fields[1]!.split(':'));
    };
    const listAll = () => [member.pid, ...children.map(({ pid }) => pid!)].flatMap(listSockets);
    await expect
      .poll(() => new Set(listAll().map(([, port]) => Number.parseInt(port!, 16))), { timeout: WAIT_TIMEOUT_MS })
      .toEqual(new Set(Object.values(ports)));
    expect(listAll().filter(([host]) => !/^(?:0100007F|0{24}01000000)$/.test(host!))).toEqual([]);
  });

  it('shows the output of commands to local callers', async () => {
    const read = async () => [
      await get(ports.api!, '/services/web/a', false),
      await get(ports.renderer!, '/status', false),
    ];
    await expect
      .poll(async () => (await read()).map(({ text }) => text.includes(SECRET)), { timeout: WAIT_TIMEOUT_MS })
      .toEqual([true, true]);
  });

  it.each([
    ['client', 'Member `--listen-client-urls`'],
    ['gateway', 'Member `--listen-client-urls`'],
    ['peer', 'Member `--listen-peer-urls`'],
    ['metrics', 'Member `--listen-metrics-urls`'],
    ['proxy', 'gRPC proxy'],
    ['api', 'Agent `--api`'],
    ['agent', 'Agent `--listen`'],
    ['renderer', 'Renderer'],
    ['backup', 'Backup job'],
  ])('serves only the listed paths on the %s port, and no secret', async (name, row) => {
    const served: string[] = [];
    for (const path of [...PATHS, ...DETAILS]) {
      const { status, text } = await get(ports[name]!, path);
      expect(text, path).not.toContain(SECRET);
      if (status === 200 && PATHS.includes(path)) served.push(path);
    }
    expect(served.sort()).toEqual(findRow(row).paths.toSorted());
  });

  it.each(rows.flatMap(({ prefixes, reach }) => prefixes.map((prefix) => [prefix, reach])))(
    'lets only the listed presets read %s',
    async (prefix, reach) => {
      const readers: string[] = [];
      for (const user of ['', ...PRESETS]) {
        if ((await site.ctl(`get ${prefix}web/a`, {}, user && `${user}:pw`)).code === 0) readers.push(user);
      }
      expect(readers.join(', ')).toBe(reach);
    },
  );
});
