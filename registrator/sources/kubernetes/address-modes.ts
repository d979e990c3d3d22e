/**
 * Selects which of a Service's addresses are registered. The flag definitions import this file, so it must have no
 * imports.
 */
export const ADDRESS_MODES = ['pod', 'node-port', 'load-balancer'] as const;
export type AddressMode = (typeof ADDRESS_MODES)[number];
