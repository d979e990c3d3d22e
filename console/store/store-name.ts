import { session } from './session.ts';

/** Returns the store's display name, falling back to the host in the URL. */
export const getStoreName = (): string => session.value?.name || location.host;
