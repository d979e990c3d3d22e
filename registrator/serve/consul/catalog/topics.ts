/** Maps catalog changes to the queries that they affect. Each query depends on one topic. */

import { resolveNodeName } from '../../../../model/fleet/catalog-node.ts';
import { listSerfChecks, listServerInstances } from '../../../../model/fleet/consul-entries.ts';
import { toServiceView } from '../../../../model/fleet/consul-views.ts';
import { listServiceChecks } from '../../../../model/services/consul-view.ts';
import type { ListedInstance } from '../../../catalog/catalog.ts';
import type { DirectoryChange, NodeChange, NodeDirectory } from '../../../catalog/nodes.ts';

/** Health changes do not affect `nodes` or `registrations`. */
export type Topic = `service/${string}` | `node/${string}` | `state/${string}` | 'nodes' | 'registrations';

export const serviceTopic = (name: string): Topic => `service/${name.toLowerCase()}`;
export const nodeTopic = (name: string): Topic => `node/${name.toLowerCase()}`;
export const stateTopic = (status: string): Topic => `state/${status}`;

/** Whether queries on this topic read the whole catalog. */
export const isCatalogWide = (topic: Topic): boolean => !topic.startsWith('service/') && !topic.startsWith('node/');

export function findTopics({ instances, nodes, holding }: DirectoryChange, directory: NodeDirectory): Set<Topic> {
  const topics = new Set(holding.map(serviceTopic));
  for (const [before, after] of instances) {
    if (before !== undefined) addInstance(topics, before);
    if (after !== undefined) addInstance(topics, after);
    if (topics.has('registrations')) continue;
    if (!before || !after || computeRegistrationKey(before) !== computeRegistrationKey(after))
      topics.add('registrations');
  }
  for (const change of nodes) addNode(topics, change, directory);
  return topics;
}

/** Clients such as APISIX watch `state/any` to detect any change, even to instances without checks. */
function addInstance(topics: Set<Topic>, instance: ListedInstance): void {
  topics.add(serviceTopic(instance.name)).add('state/any');
  topics.add(nodeTopic(resolveNodeName(instance)));
  for (const { status } of listServiceChecks(instance)) topics.add(stateTopic(status));
}

function addNode(topics: Set<Topic>, { before, after, isHealthOnly }: NodeChange, directory: NodeDirectory): void {
  if (!isHealthOnly) topics.add('nodes');
  for (const node of [before, after]) {
    if (node === undefined) continue;
    topics.add(nodeTopic(node.name)).add('state/any');
    for (const { status } of [...node.checks, ...listSerfChecks(node)]) topics.add(stateTopic(status));
    for (const instance of [...directory.listInstances(node), ...listServerInstances(node)]) {
      if (isHealthOnly) topics.add(serviceTopic(instance.name));
      else addInstance(topics.add('registrations'), instance);
    }
  }
}

/** Includes `held`, because a held instance is not listed unless it fills a vacancy. */
function computeRegistrationKey(instance: ListedInstance): string {
  const view = { ...toServiceView(instance), CreateIndex: 0, ModifyIndex: 0 };
  return JSON.stringify([resolveNodeName(instance), instance.held, view]);
}
