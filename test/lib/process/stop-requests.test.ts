import { EventEmitter } from 'node:events';
import { expect, it } from 'vitest';
import {
  listStopSignals,
  onStopRequest,
  SIGNAL_DEBOUNCE_MS,
  StopSignalDebouncer,
  signalToExitCode,
} from '../../../lib/process/stop-requests.ts';

it('deduplicates a repeated signal, and treats a different or later signal as a new request', () => {
  const requests = new StopSignalDebouncer();
  const seen = [
    requests.isNew('SIGTERM', 0),
    requests.isNew('SIGTERM', 3),
    requests.isNew('SIGTERM', SIGNAL_DEBOUNCE_MS - 1),
    requests.isNew('SIGTERM', SIGNAL_DEBOUNCE_MS),
    requests.isNew('SIGINT', SIGNAL_DEBOUNCE_MS + 1),
  ];
  expect(seen).toEqual([true, false, false, true, true]);
});

it('calls its listener for each request until it is removed', () => {
  const signals = new EventEmitter();
  const seen: string[] = [];
  const unsubscribe = onStopRequest((count, name) => seen.push(`${count} ${name}`), {
    signals,
    names: listStopSignals(true),
  });
  for (const name of ['SIGHUP', 'SIGHUP', 'SIGINT']) signals.emit(name);
  unsubscribe();
  signals.emit('SIGTERM');
  expect(seen).toEqual(['1 SIGHUP', '2 SIGINT']);
  expect([signalToExitCode('SIGHUP'), signalToExitCode('SIGINT'), signalToExitCode('SIGTERM')]).toEqual([
    129, 130, 143,
  ]);
});
