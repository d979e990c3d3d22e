/** The display name that this browser sends with changes while authentication is disabled. */
import { signal } from '@preact/signals';
import { setting } from '../preferences/settings.ts';
import { signWith } from './session.ts';

const stored = setting('name');

/** '': the person wants to give none; undefined: nobody has been asked yet. */
export const ownName = signal(stored.read());
signWith(() => ownName.value ?? '');

/** Characters, so that the name has no more bytes than the store takes. */
export const NAME_MAX = 40;

export function chooseName(name: string): void {
  ownName.value = name.trim();
  stored.write(ownName.value);
}
