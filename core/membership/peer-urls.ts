/**
 * Validates peer URLs like etcd's types.NewURLs: either http or https with a host and port and no path, or unix or
 * unixs with a socket path.
 */

const HTTP_URL_PATTERN = /^(https?):\/\/((?:\[[0-9a-f:.]+\]|[\w.~-]+):\d{1,5})$/i;
const UNIX_URL_PATTERN = /^unixs?:\/\/[^\s,?#]+$/;

/**
 * Returns `urls` trimmed, with lowercase schemes, and in etcd's order. Returns `undefined` if the list is empty or
 * contains an invalid URL.
 */
export function parsePeerUrls(urls: readonly string[]): string[] | undefined {
  if (urls.length === 0) return undefined;
  const parsed: string[] = [];
  for (const url of urls) {
    if (UNIX_URL_PATTERN.test(url.trim())) {
      parsed.push(url.trim());
      continue;
    }
    const match = HTTP_URL_PATTERN.exec(url.trim());
    if (match === null) return undefined;
    const text = `${match[1]!.toLowerCase()}://${match[2]!}`;
    // Catch ports above 65535 and invalid addresses now rather than when a member connects.
    if (!URL.canParse(text)) return undefined;
    parsed.push(text);
  }
  return parsed.sort();
}
