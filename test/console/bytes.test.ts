import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { send } from '../server/api/kv/http-requests.ts';
import { TestMember } from '../server/api/security/member.ts';
import { findPeer } from '../support/peers.ts';
import { openTab, startChromium } from './chromium.ts';

/** The editor changes only the bytes that the user typed, and the preview shows every changed byte. */

const chromiumPath = findPeer('chromium');

describe.skipIf(chromiumPath === undefined)('a value in the editor', () => {
  let member: TestMember;
  let browser: Browser;
  let page: Page;
  beforeAll(async () => {
    [member, browser] = await Promise.all([TestMember.start(), startChromium(chromiumPath!)]);
    ({ page } = await openTab(browser, `${member.url}/console/#/keys`));
  });
  afterAll(async () => {
    await browser?.close();
    await member?.stop();
  });

  const editor = () => page.locator('.cm-content');
  const readStored = async (key: string) => (await send(member.url, `/kv/${key}`)).text;
  async function open(key: string, value: string): Promise<void> {
    await send(member.url, `/kv/${key}`, { method: 'PUT', body: Buffer.from(value, 'latin1') });
    await page.goto(`${member.url}/console/#/keys/${key}`);
    await page.locator('h1', { hasText: key }).waitFor();
    await editor().click();
  }
  async function save(): Promise<string> {
    const preview = (await page.getByRole('region', { name: 'Review changes' }).textContent()) ?? '';
    await page.getByRole('button', { name: 'Save', exact: true }).click();
    await page.getByRole('region', { name: 'Review changes' }).waitFor({ state: 'detached' });
    return preview;
  }

  it.each([
    ['crlf', 'a=1\r\nb=2\r\n', 'a=1\r\nb=2\r\nX'],
    ['mixed', 'a=1\r\nb=2\nc\rd', 'a=1\r\nb=2\nc\rdX'],
    ['bom', '\xef\xbb\xbfa=1\r\n', '\xef\xbb\xbfa=1\r\nX'],
  ])('preserves unedited bytes: %s', async (key, before, after) => {
    await open(key, before);
    await page.keyboard.press('Control+End');
    await page.keyboard.type('X');
    expect(await save()).toContain('X');
    expect(await readStored(key)).toBe(after);
  });

  it('inserts text before the line ending, and removes the whole CRLF when joining lines', async () => {
    await open('join', 'a\r\nb\r\nc\r\n');
    await page.keyboard.press('Control+Home');
    await page.keyboard.press('End');
    await page.keyboard.type('X');
    await page.keyboard.press('Enter');
    await page.keyboard.type('Y');
    await page.keyboard.press('Delete');
    await page.keyboard.press('ArrowRight');
    await page.keyboard.press('ArrowRight');
    await page.keyboard.press('Backspace');
    await save();
    expect(await readStored('join')).toBe('aX\r\nYbc\r\n');
  });

  it('shows a changed line ending in the preview', async () => {
    await open('end', 'a\r\nb');
    await page.getByText('CRLF').first().waitFor();
    await page.keyboard.press('Control+End');
    await page.keyboard.press('Enter');
    expect(await save()).toContain('\\r\\n');
    expect(await readStored('end')).toBe('a\r\nb\r\n');
  });
});
