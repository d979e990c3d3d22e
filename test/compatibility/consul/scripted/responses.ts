/** Normalizes responses from Consul and the agent so that they can be compared field by field. */

/** Fields excluded from the comparison, each with the reason it differs. */
export type Differences = Readonly<Record<string, string>>;

const DIFFERENCES: Differences = {
  CreateIndex: 'counts in another store',
  ModifyIndex: 'counts in another store',
  Datacenter: 'also in the services of the agent',
  TaggedAddresses: 'Consul adds the address of the service',
  ServiceTaggedAddresses: 'as before',
  ServiceProxy: 'no service mesh',
  Proxy: 'no service mesh',
  Connect: 'no service mesh',
  Output: 'network errors are worded differently',
  Type: 'Consul omits it on some endpoints',
  Definition: 'as before',
  consul: 'a service of Consul itself',
};
/** Node fields excluded from the comparison. */
const NODE_DIFFERENCES: Differences = {
  ID: 'random in Consul',
  Address: 'the two agents have different addresses',
  Meta: "Consul's own network segment",
  NodeMeta: "Consul's own network segment",
};

function normalize(value: unknown, extraDifferences: Differences): unknown {
  // Consul returns instance tags and a local service's checks in random order.
  if (Array.isArray(value)) {
    if (value.every((item) => typeof item === 'string')) return value.toSorted();
    return value
      .map((item) => normalize(item, extraDifferences))
      .toSorted((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1));
  }
  if (typeof value !== 'object' || value === null) return value;
  const differences = {
    ...DIFFERENCES,
    ...('Node' in value && typeof value.Node === 'string' ? NODE_DIFFERENCES : {}),
    ...extraDifferences,
  };
  const kept = Object.entries(value).filter(([name]) => !Object.hasOwn(differences, name));
  // In some responses, Consul returns null for a service with no metadata or tags.
  return Object.fromEntries(
    kept.map(([name, field]) => {
      if (field === null && name === 'Meta') return [name, {}];
      return [name, field === null && name === 'ServiceTags' ? [] : normalize(field, extraDifferences)];
    }),
  );
}

export interface NormalizedResponse {
  readonly status: number;
  readonly body: unknown;
}

export async function fetchNormalized(
  url: string,
  path: string,
  request: RequestInit = {},
  extraDifferences: Differences = {},
): Promise<NormalizedResponse> {
  const response = await fetch(`${url}/v1/${path}`, request);
  const text = (await response.text()).trim();
  const isJson = response.headers.get('content-type')?.startsWith('application/json');
  return { status: response.status, body: isJson ? normalize(JSON.parse(text), extraDifferences) : text };
}
