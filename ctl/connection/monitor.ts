/** Reports the freshness of a long-running command on standard error and, with `--listen`, over HTTP. */
import { FreshnessTracker } from '../../client/mirror/freshness.ts';
import { describeFreshness, formatFreshnessMetrics, reportHealth } from '../../client/mirror/report.ts';
import { parseListenAddress } from '../../lib/http/address.ts';
import { listenHttp } from '../../lib/http/listener.ts';
import { createRouter, json } from '../../lib/http/router.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { CommandError, type Context, Exit } from '../context/context.ts';

const METRICS_CONTENT_TYPE = 'text/plain; version=0.0.4';

export const LISTEN_FLAG = [
  '--listen <address>',
  'serve /health and /metrics on this address, such as 127.0.0.1:9380',
] as const;

/** Runs `work` with a tracker for `reader`. `address` is the value of `--listen`. */
export async function withMonitor(
  context: Context,
  reader: string,
  address: string | undefined,
  work: (tracker: FreshnessTracker) => Promise<void>,
): Promise<void> {
  const tracker = new FreshnessTracker((freshness) => context.warn(describeFreshness(reader, freshness)));
  const listener = address === undefined ? undefined : await listen(address, reader, tracker);
  try {
    await work(tracker);
  } finally {
    tracker.close();
    await listener?.close();
  }
}

function listen(text: string, reader: string, tracker: FreshnessTracker): ReturnType<typeof listenHttp> {
  const address = parseListenAddress(text);
  if (address === undefined) {
    throw new CommandError(`--listen: invalid address ${text}; use host:port or a socket path`, Exit.BAD_ARGUMENTS);
  }
  const router = createRouter({
    '/health': (url) => json(reportHealth(url, { [reader]: tracker.freshness })),
    '/metrics': () => ({ type: METRICS_CONTENT_TYPE, body: formatFreshnessMetrics({ [reader]: tracker.freshness }) }),
  });
  return listenHttp(router, address).catch((error: unknown) => {
    throw new CommandError(`--listen: ${toErrorMessage(error)}`);
  });
}
