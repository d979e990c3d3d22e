/** The data source for nodes, checks and the datacenter. Values have the form of Consul's HTTP API. */

type StringMap = Readonly<Record<string, string>>;

export interface NodeView {
  readonly ID: string;
  readonly Node: string;
  readonly Address: string;
  readonly TaggedAddresses: StringMap;
  readonly Meta: StringMap;
}

export interface ServiceView {
  readonly ID: string;
  readonly Service: string;
  readonly Tags: readonly string[];
  readonly Meta: StringMap;
  readonly Port: number;
  readonly Address: string;
  readonly TaggedAddresses: Readonly<Record<string, { readonly Address: string; readonly Port: number }>>;
  readonly EnableTagOverride: boolean;
}

export interface TemplateCheck {
  readonly Node: string;
  readonly CheckID: string;
  readonly Name: string;
  readonly Status: string;
  readonly Notes: string;
  readonly Output: string;
  readonly ServiceID: string;
  readonly ServiceName: string;
  readonly ServiceTags: readonly string[];
  readonly Type: string;
  readonly Definition: Readonly<Record<string, unknown>>;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
}

/** An instance as Consul's API presents it. Reading its node or checks makes the render depend on the node records. */
export interface CatalogEntry {
  readService(): ServiceView;
  readStatus(): string;
  readNode(): NodeView;
  readChecks(): readonly TemplateCheck[];
}

export interface CatalogSource {
  readDatacenter(): string;
  /** Throws unless `name` refers to the one datacenter that there is. */
  assertDatacenter(name: string): void;
  /** The empty name means the renderer's own node. */
  findNode(name: string): NodeView | undefined;
  listNodes(): readonly NodeView[];
  /** Returns the node's instances in any state. */
  listNodeServices(node: string): readonly ServiceView[];
}
