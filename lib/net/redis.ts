/** ioredis would start with `HELLO 3`, on which some Redis proxies close the connection. Roster needs nothing from RESP3. */
export const RESP2 = { protocol: 2, replyMapping: 'legacy' } as const;
