import { EventEmitter } from 'node:events';
import { expect, it } from 'vitest';
import {
  exitCodeOf,
  onStopRequest,
  SAME_REQUEST_MS,
  StopRequests,
  stopSignals,
} from '../../../lib/host/stop-requests.ts';

it('deduplicates a repeated signal, and treats a different or later signal as a new request', () => {
  const requests = new StopRequests();
  const seen = [
    requests.isNew('SIGTERM', 0),
    requests.isNew('SIGTERM', 3),
    requests.isNew('SIGTERM', SAME_REQUEST_MS - 1),
    requests.isNew('SIGTERM', SAME_REQUEST_MS),
    requests.isNew('SIGINT', SAME_REQUEST_MS + 1),
  ];
  expect(seen).toEqual([true, false, false, true, true]);
});

it('calls its listener for each request until it is removed', () => {
  const signals = new EventEmitter();
  const seen: string[] = [];
  const forget = onStopRequest((count, name) => seen.push(`${count} ${name}`), { signals, names: stopSignals(true) });
  for (const name of ['SIGHUP', 'SIGHUP', 'SIGINT']) signals.emit(name);
  forget();
  signals.emit('SIGTERM');
  expect(seen).toEqual(['1 SIGHUP', '2 SIGINT']);
  expect([exitCodeOf('SIGHUP'), exitCodeOf('SIGINT'), exitCodeOf('SIGTERM')]).toEqual([129, 130, 143]);
});
