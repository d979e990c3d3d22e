/** Runs a proxy with the template from the load balancing guide, in front of a fleet. */
import { expect, type TestContext } from 'vitest';
import { sendRequest } from '../../../bench/outages/traffic.ts';
import { findBlockAfter, readPage } from '../../docs/pages.ts';
import { freePort } from '../../support/ports.ts';
import { rosterMain } from '../../support/roster.ts';
import { type Fleet, waitUntil } from './fleet.ts';

export interface HandWrittenProxy {
  readonly proxy: 'nginx' | 'haproxy';
  readonly program: string;
  /** The node, and its directory in the fleet's. */
  readonly name: string;
}

const readTemplate = (heading: string): string => findBlockAfter(readPage('docs/load-balancing.md'), heading, 'go');

function configureNginx(program: string, home: string, port: number): { template: string; fields: string } {
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${home};`);
  const template = readTemplate('nginx')
    .replaceAll('/var/log/nginx', home)
    .replace('listen 80', `listen 127.0.0.1:${port}`)
    .replace('http {', `http { ${paths.join(' ')}`);
  return {
    // Under root, the workers could otherwise not enter the directory.
    template: `daemon off; user root; pid ${home}/pid; error_log ${home}/error.log;\n${template}`,
    fields: `check_cmd = "${program} -e stderr -t -q -c {{src}}"
      exec_cmd = "${program} -e stderr -c ${home}/proxy.conf"
      reload_signal = "HUP"
      counts_file = "${home}/roster-counts"`,
  };
}

function configureHaproxy(program: string, home: string, port: number): { template: string; fields: string } {
  return {
    template: readTemplate('HAProxy').replace('/run/haproxy', home).replace('bind :80', `bind 127.0.0.1:${port}`),
    fields: `exec_cmd = "${program} -W -db -f ${home}/proxy.conf"
      reload_signal = "USR2"
      haproxy_socket = "${home}/admin.sock"`,
  };
}

/** Resolves with the proxy's port once it lists every instance. */
export async function startHandWrittenProxy(
  fleet: Fleet,
  { proxy, program, name }: HandWrittenProxy,
  context: TestContext,
): Promise<number> {
  const [port, home] = [await freePort(), `${fleet.directory}/${name}`];
  const { template, fields } = (proxy === 'nginx' ? configureNginx : configureHaproxy)(program, home, port);
  fleet.write(`${name}/templates/proxy.tmpl`, `${template}\n`);
  fleet.write(`${name}/conf.d/proxy.toml`, `[template]\nsrc = "proxy.tmpl"\ndest = "${home}/proxy.conf"\n${fields}`);
  const args = `confd --watch --node ${fleet.endpoint} --confdir ${home} --node-name ${name} --publish state`;
  const renderer = fleet.spawn(process.execPath, [rosterMain, ...args.split(' ')]);
  context.onTestFailed(({ task }) => console.log(`${task.name}: ${name}:\n${renderer.stderr}`));
  await waitUntil(async () => {
    for (const instance of fleet.instances) expect(fleet.read(`${name}/proxy.conf`)).toContain(`:${instance.port} `);
    expect((await sendRequest('127.0.0.1', port)).ok).toBe(true);
  });
  return port;
}
