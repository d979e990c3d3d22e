/** Parses the addresses whose forwarded headers a proxy believes. */
import { isIP } from 'node:net';
import { InvalidRecord } from '../../../model/invalid-record.ts';

export const TRUSTED_PROXIES_MAX = 500;

/** Accepts addresses and CIDR ranges, separated by commas or whitespace. */
export function parseTrustedProxies(text: string): string[] | InvalidRecord {
  const ranges = [...new Set(text.split(/[\s,]+/).filter((item) => item !== ''))];
  const invalid = ranges.find((range) => {
    const [, address = '', bits = '0'] = /^([\da-f.:]+)(?:\/(0|[1-9]\d{0,2}))?$/i.exec(range) ?? [];
    return isIP(address) === 0 || Number(bits) > (isIP(address) === 4 ? 32 : 128);
  });
  if (invalid !== undefined)
    return new InvalidRecord(`${JSON.stringify(invalid)} is not an IP address or a range such as 10.0.0.0/8`);
  return ranges.length > TRUSTED_PROXIES_MAX
    ? new InvalidRecord(`is limited to ${TRUSTED_PROXIES_MAX} ranges`)
    : ranges;
}
