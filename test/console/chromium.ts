/** Launches Debian's Chromium through Playwright. */

import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';

export async function startChromium(executablePath: string): Promise<Browser> {
  // The tests may run as root in a container, where the sandbox cannot start.
  return chromium.launch({ executablePath, args: ['--no-sandbox', '--disable-dev-shm-usage'] });
}

export interface Tab {
  readonly page: Page;
  /** Console errors and warnings, uncaught page errors and unexpected dialogs. */
  readonly errors: string[];
}

export async function openTab(browser: Browser, url: string, options: BrowserContextOptions = {}): Promise<Tab> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, locale: 'en-GB', ...options });
  context.setDefaultTimeout(WAIT_TIMEOUT_MS);
  const page = await context.newPage();
  const faults: string[] = [];
  page.on('console', (message) => {
    if (['error', 'warning'].includes(message.type())) faults.push(message.text());
  });
  page.on('pageerror', (error) => faults.push(String(error)));
  page.on('dialog', (dialog) => {
    faults.push(`dialog: ${dialog.message()}`);
    void dialog.dismiss();
  });
  await page.goto(url);
  return { page, errors: faults };
}
