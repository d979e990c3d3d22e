/**
 * Checks that the proxy serves each host from the generated configuration. A confirmed reload does not prove that: the
 * proxy may have stopped since, may not include the file, or may prefer a hand-written site.
 */
import { type RequestOptions, request } from 'node:http';
import type { Logger } from '../../lib/log/log.ts';
import { ProblemLog } from '../../lib/log/problem-log.ts';
import { isTcpRoute } from '../../model/routes/tcp-port.ts';
import { REPORTED_ITEMS_MAX, type UnservedHost } from '../../model/routing-report.ts';
import {
  describeUnreachable,
  HostProbe,
  PROBE_TIMEOUT_MS,
  type ProbeFailure,
  type ProbeTiming,
  toProbedName,
} from './probing/host-probe.ts';

/** The templates answer an OPTIONS request from 127.0.0.1 that has this header with the site's digest. */
export const PROBE_HEADER = 'X-Roster-Probe';

/** Matches a configuration that answers probes. nginx spells the header with underscores. */
export const PROBE_RULE = new RegExp(PROBE_HEADER.replaceAll('-', '[-_]'), 'i');

/** The name of the nginx template's own server. A hand-written default server would log every probe. */
export const OWN_HOST = '_roster';

/** Connections to this address never start with a PROXY header. */
export const PROBE_ADDRESS = '127.0.0.1';

export function toProbeRequest(port: number, host: string): RequestOptions {
  const headers = { host, [PROBE_HEADER]: '1' };
  return {
    host: PROBE_ADDRESS,
    port,
    method: 'OPTIONS',
    headers,
    agent: false,
    signal: AbortSignal.timeout(PROBE_TIMEOUT_MS),
  };
}

const DEFAULT_TIMING: ProbeTiming = { intervalMs: 5_000, retryMs: 250, graceMs: 10_000 };

export class RouteProbe extends HostProbe {
  readonly #port: number;

  /** The proxy listens on `port` at 127.0.0.1. */
  constructor(port: number, log: Logger, onChange: () => void, timing = DEFAULT_TIMING) {
    const problemLog = new ProblemLog<UnservedHost>(log, 'the proxy does not serve the routes of a host');
    super(timing, () => {
      problemLog.update(this.unserved.filter(({ reason }) => reason !== undefined));
      onChange();
    });
    this.#port = port;
  }

  get unserved(): UnservedHost[] {
    const all = this.listUnserved();
    if (all.length <= REPORTED_ITEMS_MAX) return all;
    return [{ reason: all.find(({ reason }) => reason !== undefined)?.reason }];
  }

  protected override probe(host: string): Promise<ProbeFailure | undefined> {
    // A connection to a TCP route would reach its instance. The confirmed reload has opened the port, so any answer will do.
    const isTcp = isTcpRoute(host);
    return new Promise((resolve) => {
      const call = request(toProbeRequest(this.#port, isTcp ? OWN_HOST : toProbedName(host)), (response) => {
        // A digest is too short to be split, and another site's response may be of any size.
        const finish = (chunk?: Buffer): void => {
          const isServed = isTcp || (chunk !== undefined && this.getAnswers(host).includes(chunk.toString()));
          resolve(isServed ? undefined : { reason: describeWrongAnswer(response.statusCode), isUnreachable: false });
          call.destroy();
        };
        response
          .once('data', finish)
          .once('end', finish)
          .on('error', () => finish());
      });
      call.on('error', (error) => resolve(describeUnreachable(error)));
      call.end();
    });
  }
}

const describeWrongAnswer = (status: number | undefined): string =>
  `the probe got an unexpected response (status ${status}); the proxy has not loaded the file, another site serves the ` +
  "host, or a rule precedes the template's probe rule; --route-probe-port 0 turns the probe off";
