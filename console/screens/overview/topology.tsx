/**
 * The topology diagram: services register in the store, files are rendered from the store, and proxies read the files.
 */
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { files } from '../../fleet/files.ts';
import { cluster, quorum } from '../../fleet/members.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import { problems } from '../../fleet/problems.ts';
import { services } from '../../fleet/services.ts';
import { explainUnknownFiles, explainUnknownServices } from '../../fleet/unknown.ts';
import { buildHref } from '../../routing/route.ts';
import { formatNumber, pluralize, t } from '../../text/text.ts';
import { Hosts } from './hosts.tsx';
import { computeLayout, type OverviewLayout } from './layout.ts';
import { Legend } from './legend.tsx';
import { Marks } from './marks.tsx';
import { Spine } from './spine.tsx';
import { Wires } from './wires.tsx';
import './topology.css';

export function Topology(): JSX.Element {
  const all = services.value;
  const layout = useMemo(() => computeLayout(all, files.value, problems.value), [all, files.value, problems.value]);
  const isStuck = quorum.value?.accepts === false;
  return (
    <div class={isStuck ? 'road stuck' : 'road'}>
      <section aria-labelledby="road-services">
        <ServiceHeadings all={all} since={isStuck ? quorum.value?.since : undefined} />
        <Marks />
        {all.length === 0 ? <NoServices /> : <Wires layout={layout} />}
      </section>
      <section class="store" aria-labelledby="road-store">
        <h2 id="road-store">
          <a href={buildHref('overview', 'store')}>{t('Store')}</a> <StoreNote isStuck={isStuck} />
        </h2>
        <Spine layout={layout} isStuck={isStuck} />
      </section>
      <section class="files" aria-labelledby="road-files">
        <FileHeadings layout={layout} />
        <Hosts layout={layout} />
      </section>
      <Legend />
    </div>
  );
}

function ServiceHeadings({
  all: services,
  since,
}: {
  all: readonly ServiceStatus[];
  since: number | null | undefined;
}): JSX.Element {
  const total = services.reduce((sum, service) => sum + service.total, 0);
  const passing = services.reduce((sum, service) => sum + service.healthy, 0);
  // A service can have two problems.
  const subjects = new Set(problems.value.flatMap(({ kind, subject }) => (kind === 'service' ? subject : [])));
  const broken = services.filter(({ name }) => subjects.has(name)).length;
  const isKnown = services.length > 0 || explainUnknownServices() === undefined;
  return (
    <div class="heads">
      <h2 id="road-services">
        {t('Services')} {isKnown ? <small>{formatFraction(services.length - broken, services.length)}</small> : null}
      </h2>
      <h2>
        {t('Instances')}{' '}
        {isKnown ? (
          <small>
            {typeof since === 'number'
              ? t('as of {time}', { time: formatPastTime(since) })
              : formatFraction(passing, total)}
          </small>
        ) : null}
      </h2>
    </div>
  );
}

const formatFraction = (some: number, all: number) =>
  some === all ? formatNumber(all) : t('{n} of {all}', { n: some, all });

function StoreNote({ isStuck }: { isStuck: boolean }): JSX.Element {
  if (isStuck) return <small>{t('quorum requires {n}', { n: quorum.value!.needed })}</small>;
  return <small class="phone">{pluralize(cluster.value?.members.length ?? 0, '{n} member', '{n} members')}</small>;
}

function FileHeadings({ layout }: { layout: OverviewLayout }): JSX.Element {
  const all = files.value;
  const broken = all.filter(({ state }) => state === 'failed').length;
  const hosts = layout.hosts.length + layout.moreHosts;
  const isKnown = all.length > 0 || explainUnknownFiles() === undefined;
  return (
    <div class="heads">
      <h2 id="road-files">
        {t('Rendered files')}{' '}
        {isKnown ? (
          <small>
            {broken === 0
              ? formatNumber(all.length)
              : t('{n} of {all} up to date', { n: all.length - broken, all: all.length })}
          </small>
        ) : null}
      </h2>
      {hosts === 0 ? null : (
        <h2>
          {t('Renderers')} <small>{formatNumber(hosts)}</small>
        </h2>
      )}
    </div>
  );
}

function NoServices(): JSX.Element {
  const unknown = explainUnknownServices();
  if (unknown !== undefined) return <p class="soft">{unknown}</p>;
  return (
    <p class="soft">
      {t('No services are registered yet.')} <a href={buildHref('services')}>{t('Register a service')}</a>
    </p>
  );
}
