/** An invalid weight would count as 1, so a typo would send traffic to pods whose weight was 0. */
import { readWeightAttribute } from '../../model/services/instance.ts';
import type { KubeService } from './api/resources.ts';

const WEIGHT_ANNOTATION = /[._]weight$/i;

export const isWeight = (weight: string): boolean => readWeightAttribute({ weight }) === Number(weight);

/** Replaces invalid weights with the valid ones of `before`. Returns `service` itself if there are none. */
export function keepValidWeights(service: KubeService, before: KubeService | undefined): KubeService {
  const kept = Object.entries(before?.annotations ?? {}).filter(
    ([name, value]) => WEIGHT_ANNOTATION.test(name) && isWeight(value) && !isWeight(service.annotations[name] ?? value),
  );
  return kept.length === 0
    ? service
    : { ...service, annotations: { ...service.annotations, ...Object.fromEntries(kept) } };
}
