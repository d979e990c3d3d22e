/** consul-template's `node`, `nodes` and `datacenters`. */
import type { ByteString } from '../../../core/util/bytes.ts';
import { GoCallError } from '../../../lib/go-template/errors.ts';
import { GoList, GoStruct, type GoValue, nilList } from '../../../lib/go-template/values.ts';
import { byteStringToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { compareText } from '../../../lib/text/go-path.ts';
import type { CatalogSource, NodeView, ServiceView } from '../sources/catalog.ts';
import { createStruct, toStringMap, toTags } from './consul-structs.ts';
import { LazyFields } from './lazy-fields.ts';
import type { RenderContext, RenderFunction } from './render-context.ts';
import { requireServiceSource } from './service-functions.ts';

/** Steps charged for converting one node or one of its instances. */
const STEPS_PER_ITEM = 8;

/** Parses `[NAME][@DATACENTER][~NEAR]`, which may be split across arguments, and returns the name. */
function parseQuery(catalog: CatalogSource, args: readonly GoValue[]): string {
  const query = byteStringToText((args as ByteString[]).join(''));
  const [, name, datacenter] = /^([^@~?]*)(?:@([^~?]*))?(?:~[^?]*)?$/.exec(query) ?? [];
  if (name === undefined) throw new GoCallError('namespaces, partitions and peers are not supported');
  if (datacenter !== undefined) catalog.assertDatacenter(datacenter);
  return name;
}

function toNodeStruct(node: NodeView, datacenter: string): GoStruct {
  return createStruct('*dependency.Node', {
    ID: textToByteString(node.ID),
    Node: textToByteString(node.Node),
    Address: textToByteString(node.Address),
    Datacenter: datacenter,
    TaggedAddresses: toStringMap(node.TaggedAddresses),
    Meta: toStringMap(node.Meta),
  });
}

function toServiceStruct(service: ServiceView): GoStruct {
  return createStruct('*dependency.CatalogNodeService', {
    ID: textToByteString(service.ID),
    Service: textToByteString(service.Service),
    Tags: toTags(service.Tags),
    Meta: toStringMap(service.Meta),
    Port: BigInt(service.Port),
    Address: textToByteString(service.Address),
    EnableTagOverride: service.EnableTagOverride,
  });
}

function readNode(args: readonly GoValue[], context: RenderContext): GoStruct {
  const { catalog } = requireServiceSource(context);
  const type = '*dependency.CatalogNode';
  const node = catalog.findNode(parseQuery(catalog, args));
  if (node === undefined) return createStruct(type, { Node: null, Services: nilList('[]interface {}') });
  const listServices = (): GoList => {
    const services = catalog
      .listNodeServices(node.Node)
      .toSorted((a, b) => compareText(a.Service, b.Service) || compareText(a.ID, b.ID));
    context.budget.spend(services.length * STEPS_PER_ITEM);
    return new GoList('[]interface {}', services.map(toServiceStruct));
  };
  const readers = { Node: () => toNodeStruct(node, catalog.readDatacenter()), Services: listServices };
  return new GoStruct(type, new LazyFields(undefined, readers));
}

function listNodes(args: readonly GoValue[], context: RenderContext): GoList {
  const { catalog } = requireServiceSource(context);
  if (parseQuery(catalog, args) !== '') throw new GoCallError('expected no argument or "@DATACENTER"');
  const nodes = catalog.listNodes().toSorted((a, b) => compareText(a.Node, b.Node));
  context.budget.spend(nodes.length * STEPS_PER_ITEM);
  const datacenter = catalog.readDatacenter();
  return new GoList(
    '[]interface {}',
    nodes.map((node) => toNodeStruct(node, datacenter)),
  );
}

/** The argument tells consul-template to skip unreachable datacenters. */
function listDatacenters(args: readonly GoValue[], context: RenderContext): GoList {
  if (args.length > 1 || args.some((arg) => typeof arg !== 'boolean'))
    throw new GoCallError('expected no argument or one boolean');
  return new GoList('[]string', [requireServiceSource(context).catalog.readDatacenter()]);
}

export const nodeFunctions: Readonly<Record<string, RenderFunction>> = {
  node: { parameters: [], variadic: 'string', run: readNode },
  nodes: { parameters: [], variadic: 'string', run: listNodes },
  datacenters: { parameters: [], variadic: 'any', run: listDatacenters },
};
