/** Describes the verdict of a canary analysis in words. */
import type { AnalysisVerdict } from './analysis-records.ts';
import { describeOwnFailures, formatCounts, formatShare } from './finding-text.ts';
import type { Evidence } from './judge.ts';
import { ANALYSES_PREFIX } from './prefix.ts';

const compare = ({ own, others }: Evidence): string =>
  `the new instances failed ${own.failures} of ${own.requests} requests, and the others ${others.failures} of ${others.requests}`;

export function describeVerdict({ reason, evidence, cause }: AnalysisVerdict): string {
  const { own, others } = evidence;
  const withCounts = (text: string): string => (own.requests === 0 ? text : `${text}; ${compare(evidence)}`);
  switch (reason) {
    case 'passed':
      return compare(evidence);
    case 'failing':
      return `the new instances failed ${formatShare(own)} of their requests (${formatCounts(own, cause)}), while the others failed ${formatShare(others)}`;
    case 'hanging':
      return `the new instances did not finish their requests, and ${own.failures} were still open`;
    case 'stopped':
      return 'the new instances stopped serving';
    case 'idle':
      return 'the service has almost no traffic, or only on sticky routes';
    case 'too-few-requests':
      return withCounts('there were too few requests');
    case 'inconclusive':
      return withCounts('the new instances seemed worse or slower, but not clearly');
    case 'uncounted':
      return 'no load balancer can split and count the requests';
    case 'baseline-stopped':
      return withCounts('too few other instances were serving');
    case 'baseline-failing':
      return withCounts('the other instances were failing most of their requests');
    case 'interrupted':
      return withCounts('the store or the load balancers stopped answering');
    case 'denied':
      return `the user needs the agent preset's permissions on ${ANALYSES_PREFIX}`;
    case 'busy':
      return 'another analysis of the service was running';
  }
}

/** A phrase that follows the name of the only canary. */
export function describeRejection({ reason, evidence, cause }: AnalysisVerdict): string {
  if (reason === 'hanging') return `did not finish its requests (${evidence.own.failures} were still open)`;
  return describeOwnFailures({ node: '', instance: '', cause, evidence });
}
