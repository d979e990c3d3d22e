/** Says that a canary analysis is running, because the new instances look healthy but get few requests. */
import type { JSX } from 'preact';
import { formatAnalysisKey, parseAnalysis } from '../../../model/traffic/analysis-records.ts';
import { trafficMirror } from '../../fleet/traffic.ts';
import { fromText, toLossyText } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';

export function AnalysisNote({ service }: { service: string }): JSX.Element | null {
  const key = formatAnalysisKey(service);
  const pair = trafficMirror.pairs.value.get(fromText(key));
  const analysis = pair && parseAnalysis(key, toLossyText(pair.value), pair.createRevision);
  if (analysis === undefined) return null;
  const { own, others } = analysis.evidence;
  const values = {
    step: analysis.step === 'sample' ? 2 : 1,
    failures: own.failures,
    requests: own.requests,
    otherFailures: others.failures,
    otherRequests: others.requests,
  };
  return (
    <p class="say warn">
      {analysis.step === 'waiting'
        ? t('A canary analysis is waiting for new instances.')
        : t(
            'Canary analysis, step {step} of 2: the new instances have failed {failures} of {requests} requests, and the others {otherFailures} of {otherRequests}.',
            values,
          )}
    </p>
  );
}
