/** Says which route and instances receive the URL that the user searched for. */
import type { JSX } from 'preact';
import type { UrlAnswer, UrlAnswers } from '../../../model/fleet/url-answers.ts';
import type { PathFault, RouteRequest } from '../../../model/routes/match.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import { formatList, t } from '../../text/text.ts';

const SHOWN_INSTANCES_MAX = 20;

function describeFault(fault: PathFault): string {
  if (fault === 'malformed') return t('The path has an invalid percent escape.');
  if (fault === 'dot-segment') return t('The path has a “.” or “..” segment.');
  if (fault === 'ambiguous') return t('The path selects another route once it is decoded or its slashes are merged.');
  return t('An application could read the path as that of a protected route.');
}

function describe({ status, fault, route = '', service = '' }: UrlAnswer, url: string): string {
  if (fault !== undefined) return `${t('{url} gets 400.', { url })} ${describeFault(fault)}`;
  if (status === 404) return t('{url} gets 404, because no route matches it.', { url });
  if (status !== undefined)
    return t('{url} gets {status} from the route {route} of {service}.', { url, status, route, service });
  return t('{url} goes to {service}, by the route {route}.', { url, route, service });
}

export function UrlAnswerPanel({ request, found }: { request: RouteRequest; found: UrlAnswers }): JSX.Element {
  return (
    <section class="route-notes url-answer" aria-label={t('Who receives this URL')}>
      {found.answers.map((answer) => (
        <Answer key={answer.renderers.join()} answer={answer} request={request} />
      ))}
      {found.doubt === undefined ? null : (
        <p class="warn">
          {found.doubt === 'services'
            ? t('Some services cannot be read, and one of them may receive the URL instead.')
            : t('The load balancers’ reports are missing or cannot be read, so they may route the URL differently.')}
        </p>
      )}
    </section>
  );
}

function Answer({ answer, request }: { answer: UrlAnswer; request: RouteRequest }): JSX.Element {
  const { renderers, status, path = request.path, instances, held } = answer;
  const omitted = instances.length - SHOWN_INSTANCES_MAX;
  return (
    <div>
      <p>
        {renderers.length === 0 ? null : `${escapeInvisible(formatList(renderers))}: `}
        <b class={status === undefined || status === 308 ? undefined : 'bad'}>
          {escapeInvisible(describe(answer, `${request.host}${request.path}`))}
        </b>
        {path === request.path ? null : escapeInvisible(t('The instances receive the path {path}.', { path }))}
      </p>
      <ul>
        {instances.slice(0, SHOWN_INSTANCES_MAX).map(({ id, address }) => (
          <li key={id}>
            <code>{escapeInvisible(id)}</code> ({address})
          </li>
        ))}
        {omitted > 0 ? <li>{t('and {n} more', { n: omitted })}</li> : null}
        {held > 0 ? <li>{t('{n} held', { n: held })}</li> : null}
      </ul>
    </div>
  );
}
