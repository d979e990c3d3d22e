/** The display name that this browser sends with changes while authentication is disabled. */
import { signal } from '@preact/signals';
import { setting } from '../preferences/settings.ts';
import { signWith } from './session.ts';

const stored = setting('name');

/** Empty if the user declined to give a name; undefined if the user has not been prompted yet. */
export const ownName = signal(stored.read());
signWith(() => ownName.value ?? '');

/** Maximum name length in characters, chosen to stay within the store's byte limit. */
export const NAME_MAX = 40;

export function chooseName(name: string): void {
  ownName.value = name.trim();
  stored.write(ownName.value);
}
