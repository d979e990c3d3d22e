/** The status of every route, computed from the console's mirrors as `rosterctl route list` computes it. */

import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { computed } from '@preact/signals';
import { createCertificateFinder } from '../../../model/fleet/certificate-status.ts';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import { addFindings, type JudgedRoute } from '../../../model/fleet/route-findings.ts';
import { buildRouteStatuses, mayHaveRoutes, type RouteSources } from '../../../model/fleet/route-status.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { certificates } from '../../fleet/certificates.ts';
import { isFleetLoading, mirror, nodes, parseRecord, roots, services } from '../../fleet/services.ts';
import { isTrafficLoading, traffic } from '../../fleet/traffic.ts';
import type { PairMirror } from '../../store/mirror.ts';
import { mirror as reports, templates } from '../../store/templates.ts';

const isComplete = ({ state, isPartial }: PairMirror): boolean => state.value === 'ready' && !isPartial;

/** The default prefixes that the user has removed from the console's service prefixes. */
export const omittedRoots = computed(() => DEFAULT_ROOTS.filter((root) => !roots.value.includes(root)));

const hasAllServices = computed(() => isComplete(mirror) && omittedRoots.value.length === 0);
/** Retained and held routes exist only in the renderers' reports. */
export const hasAllRoutes = computed(() => hasAllServices.value && isComplete(reports));

const files = computed(() => templates.value.map(({ node, report }) => ({ node, record: report })));

export function collectSources(): RouteSources {
  const records = [...mirror.pairs.value.values()].flatMap((pair) => {
    const part = parseRecord(pair);
    if (part?.kind !== 'instance' || part.record instanceof InvalidRecord) return [];
    return { ...part.record, created: pair.createRevision };
  });
  return {
    services: services.value,
    nodes: nodes.value,
    records,
    files: files.value,
    hasAllServices: hasAllServices.value,
    hasAllFiles: isComplete(reports),
    verdicts: traffic.value.verdicts,
  };
}

const areReportsLoading = computed(() => reports.state.value === 'reading' || isTrafficLoading.value);

const listRoutes = (only?: string): JudgedRoute[] =>
  addFindings(buildRouteStatuses(collectSources(), only), traffic.value.findings);

/** Undefined while loading. */
export const allRoutes = computed((): JudgedRoute[] | undefined =>
  isFleetLoading.value || areReportsLoading.value ? undefined : listRoutes(),
);

export function listServiceRoutes(name: string, service: ServiceStatus | undefined): JudgedRoute[] {
  if (areReportsLoading.value || !mayHaveRoutes(service ?? { name, instances: [] }, files.value)) return [];
  return listRoutes(name);
}

export const findCertificate = computed(() => createCertificateFinder(certificates.value));
