/** The display name that this browser sends with changes while authentication is disabled. */
import { signal } from '@preact/signals';
import { createSetting } from '../preferences/settings.ts';
import { setAuthorNameProvider } from './session.ts';

const nameSetting = createSetting('name');

/** Empty if the user declined to give a name; undefined if the user has not been prompted yet. */
export const displayName = signal(nameSetting.read());

/** Never empty, because a change without an author would be listed as automated. */
export const getClaimedAuthor = (): string => displayName.value || 'console';
setAuthorNameProvider(getClaimedAuthor);

/** Maximum name length in characters, chosen to stay within the store's byte limit. */
export const NAME_LENGTH_MAX = 40;

export function setDisplayName(name: string): void {
  displayName.value = name.trim();
  nameSetting.write(displayName.value);
}
