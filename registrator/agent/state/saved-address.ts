/** Carries the host's address to the next agent process, so that a restart does not follow a moved default route. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { readFileOrEmpty } from '../../../lib/host/read-file.ts';
import { replaceFileSync } from '../../../lib/host/replace-file.ts';
import { isString, objectOf } from '../../../model/json.ts';
import type { HostNetwork } from '../../address/host-network.ts';
import { type AddressRule, ruleText } from '../../address/rules.ts';

export const ADDRESS_FILE = 'host-address';

/** Resumes the address that was saved with the same rules. Returns a function that saves the address after a change. */
export function keepAddress(stateDir: string, addressRules: readonly AddressRule[], network: HostNetwork): () => void {
  const path = join(stateDir, ADDRESS_FILE);
  const rules = addressRules.map(ruleText).join(',');
  let stored = readFileOrEmpty(path);
  const saved = objectOf(stored);
  if (saved.rules === rules && isString(saved.ip)) network.resume(saved.ip);
  const save = (): void => {
    const ip = network.routedIp;
    const text = JSON.stringify({ rules, ip });
    if (ip === undefined || text === stored) return;
    try {
      mkdirSync(stateDir, { recursive: true, mode: 0o700 });
      replaceFileSync(path, text);
      stored = text;
    } catch {
      // The state file warns of a full or read-only disk. The next process then follows the default route.
    }
  };
  save();
  return save;
}
