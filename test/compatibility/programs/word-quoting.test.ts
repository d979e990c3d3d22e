import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { wordFormats } from '../../../lib/go-template/word-quoting.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { Workshop } from '../../confd/workshop.ts';
import { requirePeers } from '../../support/peers.ts';
import { runs, setting } from '../../support/tier.ts';

const folder = mkdtempSync(join(tmpdir(), 'roster-words-'));
afterAll(() => rmSync(folder, { recursive: true }));

const texts = (without = '') => {
  const unit = fc.constantFrom(
    ...[...'ab \t\n\r\\\'"`$%#;{}()[]<>|&*?~=!@,é'].filter((char) => !without.includes(char)),
  );
  const samples = fc.sample(fc.string({ unit, minLength: 1, maxLength: 10 }), {
    numRuns: runs(40),
    seed: setting('FC_SEED', 2026),
  });
  return ['plain', 'my shop', "it's", '\\', 'a\\nb', '#x', ...samples];
};
const format = (name: string, text: string) => byteStringToText(wordFormats[name]!(textToByteString(text)));

/** Sends a GET request over a Unix socket and returns the response body. */
function get(socketPath: string, path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const call = request({ socketPath, path }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => void chunks.push(chunk));
      response.on('end', () => resolve(Buffer.concat(chunks).toString()));
    });
    call.on('error', reject);
    call.end();
  });
}

describe('a quoted string survives parsing', () => {
  it.each(['dash', 'bash', 'busybox'])('in %s, as an argument and in a sourced environment file', (shell) => {
    const wanted = texts();
    const file = join(folder, 'variables');
    writeFileSync(file, wanted.map((text, i) => `V${i}=${format('shellQuote', text)}\n`).join(''));
    const script = `${wanted.map((text) => `printf '%s\\0' ${format('shellQuote', text)}`).join('\n')}\n. ${file}\n${wanted.map((_, i) => `printf '%s\\0' "$V${i}"`).join('\n')}`;
    const printed = execFileSync(shell, [...(shell === 'busybox' ? ['sh'] : []), '-c', script], { encoding: 'utf8' });
    expect(printed.split('\0').slice(0, -1)).toEqual([...wanted, ...wanted]);
  });

  it('in HAProxy', async (context) => {
    const { haproxy } = requirePeers(context, 'haproxy');
    const wanted = texts();
    const [config, socket, pid] = ['haproxy.cfg', 'haproxy.sock', 'haproxy.pid'].map((name) => join(folder, name));
    const rules = wanted.map(
      (text, i) =>
        `  http-request return status 200 content-type text/plain string ${format('haproxyQuote', text)} if { path /${i} }`,
    );
    writeFileSync(
      config!,
      `defaults\n  mode http\n  timeout connect 9s\n  timeout client 9s\n  timeout server 9s\nfrontend f\n  bind unix@${socket}\n${rules.join('\n')}\n`,
    );
    execFileSync(haproxy, ['-D', '-f', config!, '-p', pid!]);
    try {
      for (const [i, text] of wanted.entries()) expect(await get(socket!, `/${i}`)).toBe(text);
    } finally {
      execFileSync('/bin/sh', ['-c', `kill $(cat ${pid})`]);
    }
  });

  it('in nginx', async (context) => {
    const { nginx } = requirePeers(context, 'nginx');
    const wanted = texts('$');
    const [config, socket] = ['nginx.conf', 'nginx.sock'].map((name) => join(folder, name));
    const rules = wanted.map((text, i) => `location = /${i} { return 200 ${format('nginxQuote', text)}; }`);
    writeFileSync(
      config!,
      `events {}\npid ${folder}/nginx.pid;\nhttp { access_log off; server { listen unix:${socket};\n${rules.join('\n')}\n} }\n`,
    );
    const run = ['-p', folder, '-e', join(folder, 'error.log'), '-c', config!];
    execFileSync(nginx, run);
    try {
      for (const [i, text] of wanted.entries()) expect(await get(socket!, `/${i}`)).toBe(text);
    } finally {
      execFileSync(nginx, [...run, '-s', 'stop']);
    }
  });

  it('in systemd', (context) => {
    const { 'systemd-tmpfiles': tmpfiles } = requirePeers(context, 'systemd-tmpfiles');
    // Unlike unit files, systemd-tmpfiles lines have no escape sequence for line breaks.
    const wanted = [...new Set(texts('$\n\r'))];
    const names = join(folder, 'names');
    const config = join(folder, 'tmpfiles.conf');
    writeFileSync(config, wanted.map((text) => `d ${format('systemdQuote', `${names}/${text}`)} 0755\n`).join(''));
    execFileSync(tmpfiles, ['--create', config]);
    expect(readdirSync(names).sort()).toEqual(wanted.sort());
  });
});

describe('the packaged templates', () => {
  const shop = new Workshop();

  it('render files that nginx accepts for a service with an unusual ID', async (context) => {
    const { nginx } = requirePeers(context, 'nginx');
    await shop.put({ '/services/web/my shop': '10.0.0.7:81', '/services/web/a;b': '[::1]:80' });
    const source = new URL('../../../packaging/docker/confd/templates/upstreams.conf.hbs', import.meta.url);
    await shop.template('upstreams', 'events {}\nhttp {\n{{> upstreams.hbs}}\n}\n');
    execFileSync('cp', [fileURLToPath(source), join(shop.folder, 'templates/upstreams.hbs')]);
    await shop.resource(
      'nginx',
      `[template]\nsrc = "upstreams"\ndest = "OUT/nginx.conf"\nkeys = ["/services/web"]\ncheck_cmd = "${nginx} -t -q -p OUT -e OUT/error.log -c {{src}}"`,
    );
    expect(await shop.renderer().once(new AbortController().signal)).toBe(0);
    expect(shop.read('nginx.conf')).toContain('  server 10.0.0.7:81;\n');
  });
});
