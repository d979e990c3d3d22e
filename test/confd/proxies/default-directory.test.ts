/** What `roster confd --proxy` reads without `--confdir`. */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DEFAULT_PROXY_SETTINGS } from '../../../confd/proxies/common/settings.ts';
import { ProxyTemplate } from '../../../confd/proxies/proxy-template.ts';
import { StandaloneProxy } from '../../../confd/proxies/standalone.ts';
import { loadResources, watchDirectories } from '../../../confd/resources/conf-directory.ts';
import { TemplateCache } from '../../../confd/templates/template-cache.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { createTempDirFactory } from '../../ctl/temp-dirs.ts';
import { requirePeers } from '../../support/peers.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';

const createDir = createTempDirFactory();

async function openTemplate(defaultConfDir: string): Promise<ProxyTemplate> {
  const choice = {
    ...DEFAULT_PROXY_SETTINGS,
    name: 'haproxy',
    usesHttps: false,
    tcpPorts: [],
    confDir: undefined,
  } as const;
  const proxy = await StandaloneProxy.create({ ...choice, defaultConfDir });
  onTestFinished(() => proxy.close());
  const { resources } = await loadResources({
    confDir: undefined,
    proxy: proxy.flag,
    prefix: '',
    prefixMode: 'replace',
  });
  const settings = { log: silentLogger, noop: false, syncOnly: false };
  return new ProxyTemplate(resources[0]!.templates[0]!, new TemplateCache('.'), settings);
}

it('reads the include files, but not the template', async (context) => {
  requirePeers(context, 'haproxy');
  const directory = await createDir({ 'templates/routes.tmpl': '{{', 'templates/routes.d/a.test.conf': 'misspelled' });
  const template = await openTemplate(directory);
  await template.load();
  expect(template.includeProblems).toEqual([expect.stringMatching(/a\.test\.conf: .*its hosts answer 503$/)]);
  await rm(join(directory, 'templates'), { recursive: true });
  await template.load();
  expect(template.includeProblems).toEqual([
    expect.stringMatching(/a\.test\.conf: .*its hosts answer 503$/),
    expect.stringContaining('cannot read the include files'),
  ]);
});

it('reports the directives that HAProxy ignores in a backend, and uses the rest of the file', async (context) => {
  requirePeers(context, 'haproxy');
  const directory = await createDir({
    'templates/routes.d/a.test.conf': 'http-request deny if { path /x }\nlog-format %ci',
    'templates/routes.d/all-hosts.conf': 'timeout client 5s\ntimeout server 5s',
  });
  const template = await openTemplate(directory);
  await template.load();
  expect(template.includeProblems.toSorted()).toEqual([
    expect.stringMatching(
      /a\.test\.conf:2: 'log-format' directive is ignored in backends; the rest of the file is in use$/,
    ),
    expect.stringMatching(/all-hosts\.conf:1: 'timeout client' will be ignored because a backend has no frontend/),
  ]);
});

it('needs no directory that it can enter', async (context) => {
  requirePeers(context, 'haproxy');
  const directory = await createDir({ file: '' });
  for (const name of ['missing', 'file']) {
    const template = await openTemplate(join(directory, name));
    await template.load();
    expect(template.includeProblems).toEqual([]);
  }
});

it('watches a directory that is created later', async () => {
  const defaultConfDir = join(await createDir(), 'confd');
  const proxy = { text: '', standalone: { runDir: '', tempDir: '', defaultConfDir } };
  const changed: string[] = [];
  const events = { onResources: () => {}, onTemplate: (path: string) => void changed.push(path) };
  const watcher = await watchDirectories({ confDir: undefined, proxy }, events, silentLogger);
  onTestFinished(() => watcher.close());
  const directory = join(defaultConfDir, 'templates/routes.d');
  await mkdir(directory, { recursive: true });
  await expect.poll(() => changed, { timeout: WAIT_TIMEOUT_MS }).toContain(directory);
  await writeFile(join(directory, 'a.test.conf'), '');
  await expect.poll(() => changed, { timeout: WAIT_TIMEOUT_MS }).toContain(join(directory, 'a.test.conf'));
});
