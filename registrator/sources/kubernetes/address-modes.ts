/** Which addresses of a Service are registered. The flags import this file, so it must import nothing. */
export const ADDRESS_MODES = ['pod', 'node-port', 'load-balancer'] as const;
export type AddressMode = (typeof ADDRESS_MODES)[number];
