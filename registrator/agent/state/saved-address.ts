/**
 * Persists the host's address across agent restarts, so that a restart does not switch addresses after the default
 * route has moved.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { replaceFileSync } from '../../../lib/files/replace-file.ts';
import { isString, parseObjectOrEmpty } from '../../../model/json.ts';
import type { HostNetwork } from '../../address/host-network.ts';
import { type AddressRule, formatAddressRule } from '../../address/rules.ts';

export const ADDRESS_FILE = 'host-address';

/**
 * Restores the saved address if the address rules are unchanged. Returns a function that saves the address after a
 * change.
 */
export function persistAddress(
  stateDir: string,
  addressRules: readonly AddressRule[],
  network: HostNetwork,
): () => void {
  const path = join(stateDir, ADDRESS_FILE);
  const rules = addressRules.map(formatAddressRule).join(',');
  let stored = readFileOrEmpty(path);
  const saved = parseObjectOrEmpty(stored);
  if (saved.rules === rules && isString(saved.ip)) network.restoreRoutedIp(saved.ip);
  const save = (): void => {
    const ip = network.routedIp;
    const text = JSON.stringify({ rules, ip });
    if (ip === undefined || text === stored) return;
    try {
      mkdirSync(stateDir, { recursive: true, mode: 0o700 });
      replaceFileSync(path, text);
      stored = text;
    } catch {
      // StateFile already warns about a full or read-only disk. The next process falls back to the default route.
    }
  };
  save();
  return save;
}
