/** Builds the documentation site, which fails on a dead link or anchor, and uses it in a browser. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import { promisify } from 'node:util';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { checkLinks } from '../../packaging/site/check-links.ts';
import { openTab, startChromium } from '../console/chromium.ts';
import { findPeer } from '../support/peers.ts';

const BASE = '/roster/';
const BUILD_TIMEOUT_MS = 600_000;
const PHONE = { viewport: { width: 390, height: 844 } };
const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.css': 'text/css',
  '.js': 'text/javascript',
  '.mjs': 'text/javascript',
  '.svg': 'image/svg+xml',
};

const run = promisify(execFile);
const chromium = findPeer('chromium');
const vitepress = findPeer('vitepress');

async function serveDirectory(directory: string): Promise<Server> {
  const server = createServer((request, response) => {
    const { pathname } = new URL(request.url!, 'http://127.0.0.1');
    if (!pathname.startsWith(BASE)) return void response.writeHead(404).end();
    const file = join(directory, pathname.replace(/\/$/, '/index.html').slice(BASE.length));
    readFile(file).then(
      (body) => response.writeHead(200, { 'content-type': MEDIA_TYPES[extname(file)] ?? 'text/plain' }).end(body),
      () => response.writeHead(404).end(),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}

it('the link check reports missing pages, anchors and images, and links outside the base path', () => {
  const directory = mkdtempSync(join(tmpdir(), 'roster-links-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const live = ['/roster/a/', 'a/#top', 'https://example.org/'];
  const dead = ['b.md', 'a/#bottom', '#top', '/a/'];
  const links = [...live, ...dead].map((href) => `<a href="${href}"></a>`);
  mkdirSync(join(directory, 'a'));
  writeFileSync(join(directory, 'a/index.html'), '<h1 id="top"></h1>');
  writeFileSync(join(directory, 'index.html'), `${links.join('')}<img src="c.png">`);
  const lines = [...dead, 'c.png'].map((href) => `\n  /roster/index.html: ${href}`);
  expect(() => checkLinks(directory, BASE)).toThrow(`fix them in the Markdown:${lines.join('')}`);
});

describe.skipIf(chromium === undefined || vitepress === undefined)('the site', () => {
  let directory: string | undefined;
  let server: Server | undefined;
  let browser: Browser | undefined;
  let url = '';

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'roster-site-'));
    // Vitest sets NODE_ENV to `test`, which would select Vue's development build.
    const env = { ...process.env, NODE_ENV: 'production', ROSTER_SITE_BASE: BASE };
    const options = { cwd: 'packaging/site', env, timeout: BUILD_TIMEOUT_MS };
    await run(process.execPath, [vitepress!, 'build', '--outDir', directory], options);
    server = await serveDirectory(directory);
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${BASE}`;
    browser = await startChromium(chromium!);
  }, BUILD_TIMEOUT_MS + 60_000);

  afterAll(async () => {
    await browser?.close();
    server?.close();
    if (directory !== undefined) rmSync(directory, { recursive: true, force: true });
  });

  /** Tests have no network, so a request for an external font or script is also an error. */
  async function openSite(path: string, options?: BrowserContextOptions): Promise<Page> {
    const { page, errors } = await openTab(browser!, url + path, options);
    onTestFinished(async () => {
      await page.context().close();
      expect(errors).toEqual([]);
    });
    // The search button does nothing until Vue has mounted.
    await page.waitForFunction("document.querySelector('#app').__vue_app__ !== undefined");
    return page;
  }

  async function expectInViewport(page: Page, selector: string): Promise<void> {
    const isInViewport = async (): Promise<boolean> => {
      const { y } = (await page.locator(selector).boundingBox())!;
      return y >= 0 && y < page.viewportSize()!.height;
    };
    await expect.poll(isInViewport).toBe(true);
  }

  const measureOverflow = (page: Page): Promise<number> =>
    page.evaluate('document.documentElement.scrollWidth - document.documentElement.clientWidth');

  it('has no type errors', async () => {
    // `npm run types` cannot check the site, because `npm ci` does not install its dependencies.
    const tsc = run(process.execPath, ['node_modules/typescript/bin/tsc', '-p', 'packaging/site']);
    expect(await tsc.catch((error: unknown) => error)).toEqual({ stdout: '', stderr: '' });
  });

  it.each(['--acme-domain', 'acme-domain'])('finds the flag in the reference by searching for %s', async (query) => {
    const page = await openSite('');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('searchbox').fill(query);
    const results = page.locator('.VPLocalSearchBox .result');
    await expect.poll(() => results.first().textContent()).toContain('--acme-domain');
    await results.filter({ hasText: /Renderer commands.*--acme-domain/s }).click();
    await page.waitForURL(/reference\/renderer\.html#/);
    await expectInViewport(page, 'tr:has(td:first-child :text-is("--acme-domain"))');
  });

  it('scrolls to the section that the URL names', async () => {
    await expectInViewport(await openSite('monitoring.html#stale-readers'), '#stale-readers');
  });

  it('renders every Mermaid block, without overflowing a phone screen', async () => {
    const pages = readdirSync('docs', { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.md'))
      .map((name) => ({ name, count: readFileSync(join('docs', name), 'utf8').match(/^ *```mermaid$/gm)?.length }))
      .filter(({ count }) => count !== undefined);
    expect(pages).not.toEqual([]);
    const page = await openSite('', PHONE);
    for (const { name, count } of pages) {
      await page.goto(url + name.replace('README.md', '').replace(/\.md$/, '.html'));
      await expect.poll(() => page.locator('.diagram > svg, .diagram.failed').count(), { message: name }).toBe(count);
      expect(await page.locator('.diagram.failed').allTextContents(), name).toEqual([]);
      expect(await measureOverflow(page), name).toBe(0);
    }
  });

  it('shows template actions and placeholders as text', async () => {
    const page = await openSite('reference/template-functions.html');
    expect(await page.locator('main').textContent()).toContain('{{');
    await page.goto(`${url}keys.html`);
    expect(await page.locator('main').textContent()).toMatch(/<[a-z]+>/);
  });

  it('fits a phone screen', async () => {
    const page = await openSite('', PHONE);
    const sample = ['', 'start.html', 'reference/renderer.html', 'reference/metrics.html', 'project/bench/'];
    for (const path of sample) {
      await page.goto(url + path);
      expect(await measureOverflow(page), path).toBe(0);
    }
  });
});
