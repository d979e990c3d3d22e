/** Prints which route and instances receive a URL. */
import type { UrlAnswer, UrlAnswers, UrlReceiver } from '../../../model/fleet/url-answers.ts';
import type { PathFault, RouteRequest } from '../../../model/routes/match.ts';
import type { Context } from '../../context/context.ts';
import { type Column, printColumns, printText } from '../../output/columns.ts';
import { formatNameList, formatQuantity } from './format.ts';

const FAULTS: Readonly<Record<PathFault, string>> = {
  malformed: 'the path has an invalid percent escape',
  'dot-segment': 'the path has a "." or ".." segment',
  ambiguous: 'the path selects another route once it is decoded or its slashes are merged',
  disguised: 'an application could read the path as that of a protected route',
};

export const URL_DOUBTS: Readonly<Record<NonNullable<UrlAnswers['doubt']>, string>> = {
  services: 'some services cannot be read, and one of them may receive the URL instead',
  renderers: "the load balancers' reports are missing or cannot be read, so they may route the URL differently",
};

const INSTANCE_COLUMNS: Column<UrlReceiver>[] = [
  { title: 'INSTANCE', cell: ({ id }) => id },
  { title: 'ADDRESS', cell: ({ address }) => address },
  { title: 'WEIGHT', cell: ({ weight }) => `${weight}` },
];

function describeAnswer(
  { status, fault, route, service, path }: UrlAnswer,
  request: RouteRequest,
  isPartial: boolean,
): string {
  if (fault !== undefined) return `gets 400, because ${FAULTS[fault]}`;
  if (status === 404) return isPartial ? 'matches none of the known routes' : 'gets 404, because no route matches it';
  if (status !== undefined) return `gets ${status} from the route ${route} of ${service}`;
  return `goes to ${service}${path === request.path ? '' : ` as ${path}`}, by the route ${route}`;
}

/** `isPartial` is set if the load balancers may have routes that the answers do not cover. */
export function printUrlAnswers(
  context: Context,
  request: RouteRequest,
  { answers }: UrlAnswers,
  isPartial: boolean,
): void {
  for (const [at, answer] of answers.entries()) {
    const { renderers, instances, held } = answer;
    const place = renderers.length === 0 ? '' : `On ${formatNameList(renderers)}, `;
    if (at > 0) context.print('');
    printText(context, `${place}${request.host}${request.path} ${describeAnswer(answer, request, isPartial)}.`);
    if (instances.length > 0) {
      context.print('');
      printColumns(context, INSTANCE_COLUMNS, instances);
    }
    if (held > 0) printText(context, `The route also has ${formatQuantity(held, 'held instance')}.`);
  }
}
