/** Watches whether a prefix is paused. */
import { useEffect, useMemo } from 'preact/hooks';
import { formatPauseKey } from '../../model/releases/key-layout.ts';
import { type Pause, parsePause } from '../../model/rollouts/controls.ts';
import { type Bytes, toText } from '../store/bytes.ts';
import { PairMirror } from '../store/mirror.ts';
import { listReadablePrefixes } from '../store/permissions.ts';

/** Keys per request. */
const PAGE_SIZE = 100;

export function usePause(prefix: Bytes): Pause | undefined {
  const key = formatPauseKey(prefix);
  const mirror = useMemo(() => new PairMirror(PAGE_SIZE), [key]);
  useEffect(() => mirror.watchPrefixes(listReadablePrefixes(key)), [mirror]);
  const pair = mirror.pairs.value.get(key);
  return pair && parsePause(toText(prefix) ?? '', toText(pair.value) ?? '');
}
