import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parseAllDocuments } from 'yaml';

export const KUBERNETES_DIRECTORY = fileURLToPath(new URL('../../packaging/kubernetes/', import.meta.url));

export type Labels = Record<string, string>;

export interface Container {
  name: string;
  args: string[];
  ports: { name: string; containerPort: number }[];
  startupProbe?: Probe;
  readinessProbe: Probe;
  livenessProbe: Probe;
  volumeMounts: { name: string; mountPath: string }[];
}

export interface Probe {
  httpGet: { path: string; port: string };
}

export interface Pod {
  initContainers?: Container[];
  containers: Container[];
  volumes: { name: string; configMap?: { name: string; items: { key: string; path: string }[] } }[];
}

/** The fields that the tests read, across all resource kinds. */
export interface Manifest {
  apiVersion: string;
  kind: string;
  metadata: { name: string };
  data: Record<string, string>;
  spec: {
    replicas: number;
    serviceName: string;
    clusterIP?: string;
    selector: Labels & { matchLabels: Labels };
    template: { metadata: { labels: Labels }; spec: Pod };
  };
}

/** Reads all manifests in a file. Throws if the file is not valid YAML. */
export function readManifests(name: string): Manifest[] {
  return parseAllDocuments(readFileSync(`${KUBERNETES_DIRECTORY}${name}`, 'utf8')).map((document) => {
    if (document.errors.length > 0) throw document.errors[0];
    return document.toJS() as Manifest;
  });
}

export function findManifest(manifests: readonly Manifest[], kind: string, name: string): Manifest {
  const found = manifests.find((candidate) => candidate.kind === kind && candidate.metadata.name === name);
  if (found === undefined) throw new Error(`there is no ${kind} named ${name}`);
  return found;
}
