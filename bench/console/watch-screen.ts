/** Uses a real browser to measure whether the console's watch screen keeps up with changes and stays responsive. */
import { chromium } from 'playwright-core';
import { Histogram } from '../support/histogram.ts';
import { Load } from '../support/load.ts';
import { randomPuts } from '../support/puts.ts';

const KEYSTROKE_INTERVAL_MS = 100;
/** How long to wait for the page to render the final changes. */
const RENDER_TIMEOUT_MS = 30_000;

/** Records the latency from each keystroke to the next frame. */
const LATENCY_PROBE_SCRIPT = `
  window.paints = [];
  addEventListener('keydown', ({ timeStamp }) => {
    requestAnimationFrame(() => {
      const { port1, port2 } = new MessageChannel();
      port1.onmessage = () => window.paints.push(performance.now() - timeStamp);
      port2.postMessage(0);
    });
  }, true);
`;

export interface WatchScreenResult {
  readonly changes: number;
  /** Latency from a keystroke to the next frame. */
  readonly keystrokeLatencyMs: Histogram;
}

/** Types into the screen's filter while changes arrive. Rejects if the screen misses any change. */
export async function measureWatchScreen(
  port: number,
  executablePath: string,
  perSecond: number,
  seconds: number,
): Promise<WatchScreenResult> {
  // Chromium's sandbox cannot run as root.
  const browser = await chromium.launch({ executablePath, args: process.getuid?.() === 0 ? ['--no-sandbox'] : [] });
  const load = await Load.open({ ports: [port], clients: 10, connections: 10, kinds: [randomPuts] });
  try {
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, locale: 'en-GB' });
    await page.goto(`http://127.0.0.1:${port}/console/#/watch`);
    await page.getByText('0 changes').waitFor();
    await page.getByRole('searchbox').focus();
    await page.evaluate(LATENCY_PROBE_SCRIPT);
    let ended = false;
    const writing = load.run(seconds * 1000, { perSecond }).finally(() => {
      ended = true;
    });
    for (let i = 0; !ended; i++) {
      await page.keyboard.press(i % 8 < 4 ? 'k' : 'Backspace');
      await new Promise((resolve) => setTimeout(resolve, KEYSTROKE_INTERVAL_MS));
    }
    const changes = (await writing).latencyMs.count;
    await page.getByText(`${changes.toLocaleString('en-GB')} changes`).waitFor({ timeout: RENDER_TIMEOUT_MS });
    const keyMs = new Histogram();
    for (const ms of await page.evaluate<number[]>('window.paints')) keyMs.record(ms);
    return { changes, keystrokeLatencyMs: keyMs };
  } finally {
    load.close();
    await browser.close();
  }
}
