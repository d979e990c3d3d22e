/** The fields of a `service` result. A test compares them with the fields that templates see. */

export interface InstanceField {
  /** The name in Handlebars, if it has the field. */
  readonly handlebars?: string;
  readonly description: string;
}

/** Keyed by the name in Go templates. */
export const INSTANCE_FIELDS: Readonly<Record<string, InstanceField>> = {
  ID: { handlebars: 'id', description: 'Identifies the instance within its service, such as `host1:web:8080`.' },
  Name: { handlebars: 'name', description: 'The service that the instance belongs to.' },
  Node: { handlebars: 'node', description: 'The node that runs the instance, or its IP address if that is unknown.' },
  IP: { handlebars: 'ip', description: 'The registered address.' },
  Port: { handlebars: 'port', description: 'The registered port, as an integer.' },
  Protocol: { handlebars: 'protocol', description: '`tcp`, `udp` or `sctp`.' },
  Endpoint: { handlebars: 'endpoint', description: '`ip:port`, with an IPv6 address in brackets.' },
  Weight: {
    handlebars: 'weight',
    description:
      'The relative share of traffic, which can be 0. An instance that is not `up` has its `weight` attribute, or 1.',
  },
  Zone: { handlebars: 'zone', description: 'The `zone` attribute, or an empty string.' },
  Tags: { handlebars: 'tags', description: 'A list of strings, which is sorted in Go.' },
  Attrs: { handlebars: 'attrs', description: 'A map of attributes. In Go, a missing attribute is an empty string.' },
  State: { handlebars: 'state', description: '`up`, `starting`, `failing`, `draining` or `maintenance`.' },
  Held: { handlebars: 'held', description: 'True if only outage protection keeps the instance listed.' },
  Status: {
    handlebars: 'status',
    description:
      "The state in Consul's terms: `passing`, `warning`, `critical` or `maintenance`. With `.ctmpl`, as in " +
      'consul-template, `maintenance` needs a maintenance check, so a draining or paused native instance is `critical`.',
  },
  Address: { description: "consul-template's name for `.IP`. With `.ctmpl`, the hostname if one was registered." },
  NodeID: { description: "The node's UUID, as in the Consul API." },
  NodeAddress: { description: "The address of the node's agent, or that of an external node." },
  NodeTaggedAddresses: { description: "A map of the node's addresses. For an agent, `lan` and `wan` are its address." },
  NodeMeta: { description: "A map of the agent's `--node-meta`, or of an external node's metadata." },
  ServiceTaggedAddresses: {
    description: "A map of the instance's tagged addresses, each with `.Address` and `.Port`.",
  },
  Checks: {
    description:
      'The checks of the node and the instance, with the fields of the Consul API, such as `.CheckID`, `.Status` and ' +
      '`.Output`.',
  },
  ServiceMeta: { description: "The attributes, with their original names if registered in Consul's format." },
  Weights: { description: '`.Passing` is `.Weight`. `.Warning` is the warning weight of a Consul definition, or 1.' },
};
