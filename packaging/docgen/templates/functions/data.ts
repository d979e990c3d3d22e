/** Functions that parse, encode and hash values. */
import { type FunctionGroup, inBoth, inCtmpl, inEach, inGo } from './function.ts';

export const JSON_FUNCTIONS: FunctionGroup = {
  title: 'JSON and YAML',
  functions: {
    json: {
      parameters: 'TEXT',
      returns: 'map',
      description: 'Parses a JSON object. Any other input fails the render.',
      example: inEach('{{(json (getv "/app/limits")).rate}}', '{{#json (getv "/app/limits")}}{{rate}}{{/json}}', '10'),
    },
    jsonArray: {
      parameters: 'TEXT',
      returns: 'list',
      description: 'Parses a JSON array. Any other input fails the render.',
      example: inEach(
        '{{range jsonArray (getv "/app/regions")}}{{.}};{{end}}',
        '{{#jsonArray (getv "/app/regions")}}{{this}};{{/jsonArray}}',
        'eu;us;',
      ),
    },
    fromJson: {
      parameters: 'TEXT',
      returns: 'any',
      description: 'Parses a JSON value of any type.',
      example: inGo('{{index (fromJson (getv "/app/regions")) 0}}', 'eu'),
    },
    parseJSON: {
      parameters: 'TEXT',
      returns: 'any',
      description: 'Like `fromJson`, but an empty string yields an empty map.',
      example: inGo('{{(key "app/limits" | parseJSON).rate}}', '10'),
    },
    toJson: {
      parameters: 'VALUE',
      returns: 'string',
      description: 'Encodes a value as compact JSON.',
      example: inBoth('{{toJson (ls "/sites")}}', '["docs","shop"]'),
    },
    toPrettyJson: {
      parameters: 'VALUE',
      returns: 'string',
      description: 'Encodes a value as JSON, indented by two spaces.',
      example: inBoth('{{toPrettyJson (map "port" 80)}}', '{\n  "port": 80\n}'),
    },
    toJSON: {
      parameters: 'VALUE',
      returns: 'string',
      description:
        "consul-template's name for `toJson`. In `.ctmpl` files, an instance has Roster's fields after Consul's.",
      example: inGo('{{tree "db" | explode | toJSON}}', '{"host":"db.internal","port":"5432"}'),
    },
    toJSONPretty: {
      parameters: 'VALUE',
      returns: 'string',
      description: "consul-template's name for `toPrettyJson`.",
      example: inGo('{{list 80 | toJSONPretty}}', '[\n  80\n]'),
    },
    toYaml: {
      parameters: 'VALUE',
      returns: 'string',
      description: `Encodes a value as YAML, with sorted keys and no final newline. A string is quoted if YAML would
        read it as another type, or if it has several lines.`,
      example: inGo('{{dict "port" 80 "tls" "no" | toYaml}}', 'port: 80\ntls: "no"'),
    },
    toYAML: {
      parameters: 'VALUE',
      returns: 'string',
      description: "consul-template's name for `toYaml`.",
      example: inGo('{{tree "db" | explode | toYAML}}', 'host: db.internal\nport: "5432"'),
    },
  },
};

export const CONVERSIONS: FunctionGroup = {
  title: 'Conversion and hashing',
  introduction: 'Stored values are strings. Input that cannot be parsed or decoded fails the render.',
  functions: {
    atoi: {
      parameters: 'TEXT',
      returns: 'integer',
      description: 'Parses a decimal integer.',
      example: inBoth('{{add (atoi (getv "/db/port")) 1}}', '5433'),
    },
    parseInt: {
      parameters: 'TEXT',
      returns: 'integer',
      description: 'Like `atoi`, but an empty string yields 0.',
      example: inGo('{{key "db/port" | parseInt | subtract 32}}', '5400'),
    },
    parseFloat: {
      parameters: 'TEXT',
      returns: 'number',
      description: 'Parses a decimal number. An empty string yields 0.',
      example: inGo('{{parseFloat "1.25" | multiply 2}}', '2.5'),
    },
    parseBool: {
      parameters: 'TEXT',
      returns: 'boolean',
      description: `Parses \`1\`, \`t\`, \`T\`, \`true\`, \`True\` or \`TRUE\` as true, and \`0\`, \`f\`, \`F\`,
        \`false\`, \`False\` or \`FALSE\` as false.`,
      example: inEach(
        '{{if parseBool (getv "/app/debug")}}on{{else}}off{{end}}',
        '{{#parseBool (getv "/app/debug")}}on{{else}}off{{/parseBool}}',
        'off',
      ),
      ctmpl: {
        parameters: 'TEXT',
        description: 'An empty string yields false.',
        example: inCtmpl('{{keyOrDefault "app/trace" "" | parseBool}}', 'false'),
      },
    },
    base64Encode: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Encodes bytes as standard Base64 with padding.',
      example: inBoth('{{base64Encode "web:80"}}', 'd2ViOjgw'),
    },
    base64Decode: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Decodes standard Base64 with padding. Line breaks are ignored.',
      example: inBoth('{{base64Decode "d2ViOjgw"}}', 'web:80'),
    },
    sha256sum: {
      parameters: 'TEXT',
      returns: 'string',
      description: 'Returns the SHA-256 digest in hexadecimal.',
      example: inBoth('{{sha256sum "web"}}', '4b5e57f6eb2f42b9039b3d1e13929295f231749c510cbe341cd68036d9af97e2'),
    },
    sha256Hex: {
      parameters: 'TEXT',
      returns: 'string',
      description: "consul-template's name for `sha256sum`.",
      example: inGo('{{sha256Hex "web" | printf "%.8s"}}', '4b5e57f6'),
    },
    hashToIPv4: {
      parameters: 'TEXT',
      returns: 'string',
      description: `Derives an address below 224.0.0.0 from the text's SHA-256 digest, for use as a BGP router ID in
        Calico.`,
      example: inGo('{{hashToIPv4 "host1"}}', '192.54.91.90'),
    },
  },
};
