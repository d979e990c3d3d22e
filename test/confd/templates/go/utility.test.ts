import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { render } from './render.ts';

/** Templates that use functions from the maintained confd fork, with the output that the fork produces. */
const cases: readonly (readonly [string, string])[] = [
  [
    '{{default "x" ""}} {{default "x" "y"}} {{default 5 0}} {{default "x" (list)}} {{"" | default "z"}} {{default "x" false}} {{default "x" 0.0}}',
    'x y 5 x z x x',
  ],
  ['{{ternary "a" "b" true}}{{ternary "a" "b" (parseBool "0")}}{{true | ternary 1 2}}', 'ab1'],
  ['{{coalesce "" 0 "c" "d"}} [{{coalesce "" 0}}]', 'c [<no value>]'],
  [
    '{{empty ""}} {{empty "a"}} {{empty nil}} {{empty (dict)}} {{empty (list 1)}} {{empty (fromJson "null")}}',
    'true false true true false true',
  ],
  [
    '{{toJson (dict "b" 1 "a" (list 1 2.5 "x<y>&" true nil) "c" "ü\\n\\"\\u2028")}}',
    '{"a":[1,2.5,"x\\u003cy\\u003e\\u0026",true,null],"b":1,"c":"ü\\n\\"\\u2028"}',
  ],
  [
    '{{toJson (list 1e21 1e20 1e-7 0.000001 123456789012 1.0)}} {{toJson ""}} {{toJson nil}}',
    '[1e+21,100000000000000000000,1e-7,0.000001,123456789012,1] "" null',
  ],
  [
    '{{toPrettyJson (dict "b" (list) "a" (dict) "c" (list 1 (dict "d" 2)))}}',
    '{\n  "a": {},\n  "b": [],\n  "c": [\n    1,\n    {\n      "d": 2\n    }\n  ]\n}',
  ],
  [
    '{{(fromJson `{"a":[1,2.5,"x"],"b":{"c":null}}`).a}} {{fromJson "3"}} {{fromJson `"t"`}} {{fromJson `{"b":1,"a":1e21}`}}',
    '[1 2.5 x] 3 t map[a:1e+21 b:1]',
  ],
  [
    '{{indent 2 "a\\nb\\n"}}|{{indent 3 ""}}|{{nindent 2 "a\\nb"}}|{{nindent 1 ""}}|{{"x" | indent 4}}|{{indent -2 "x"}}',
    '  a\n  b\n  ||\n  a\n  b|\n|    x|x',
  ],
  ['{{quote "a\\"b\\\\c\\n"}} {{squote "it\'s"}} {{quote "ü\\x01"}}', '"a\\"b\\\\c\\n" \'it\'\'s\' "ü\\x01"'],
  [
    '{{regexMatch "^prod" "production"}} {{regexMatch "^prod$" "production"}} {{regexFind "[0-9]+\\\\.[0-9]+" "v12.3.4"}} [{{regexFind "x" "abc"}}]',
    'true false 12.3 []',
  ],
  [
    '{{regexReplaceAll "[^a-zA-Z0-9]" "a b-c.d" "_"}} {{regexReplaceAll "(?P<first>\\\\w+) (\\\\w+)" "hello big world" "$2-$first$$"}} {{regexReplaceAll "(a)(b)" "abab" "$1x $2"}}',
    'a_b_c_d big-hello$ world  b b',
  ],
  [
    '{{regexMatch "[[:upper:]]{2}" "aBC"}} {{regexMatch `\\pL\\z` "aü"}} {{regexMatch `a\\-b\\_c\\"` "a-b_c\\""}} {{regexMatch `(?i)ABC` "xabcx"}} {{regexFind `(?s)a.b` "a\\nb"}} {{regexFind `[\\w.\\-]+` "@@a-b.c@"}}',
    'true true true true a\nb a-b.c',
  ],
  [
    '{{trimPrefix "service-a" "service-"}} {{trimPrefix "a" "b"}} {{repeat 3 "ab"}}|{{repeat 0 "x"}}|{{repeat -1 "x"}} {{nospace " a\\tb c "}}',
    'a a ababab|| abc',
  ],
  [
    '{{snakecase "HTTPServerName"}} {{snakecase "my-app name_x"}} {{camelcase "my-app_name x"}} {{camelcase "HTTPServer"}} {{kebabcase "myVar1Name"}} {{kebabcase "ABc"}} [{{snakecase ""}}] {{snakecase "__a__"}} {{camelcase "über straße"}} {{kebabcase "A1B"}} {{snakecase "userID"}} {{snakecase "a.bC"}}',
    'http_server_name my_app_name_x myAppNameX httpServer my-var1-name a-bc [] a überStraße a1-b user_id a.b_c',
  ],
  [
    '{{list 1 "a" true}} {{list}} {{dict "a" 1 "b" "x"}} {{hasKey (dict "a" 1) "a"}} {{hasKey (dict) "a"}} {{keys (dict "b" 1 "a" 2)}} {{values (dict "b" 1 "a" "x")}}',
    '[1 a true] [] map[a:1 b:x] true false [a b] [x 1]',
  ],
  [
    '{{append (list 1 2) "x"}} {{pluck "a" (dict "a" 1) (dict "b" 2) (dict "a" "y")}} {{len (append (list) 1)}} {{index (list "p" "q") 1}} {{range $i, $x := list "p" "q"}}{{$i}}{{$x}}{{end}}',
    '[1 2 x] [1 y] 1 q 0p1q',
  ],
  ['{{sha256sum "abc"}}', 'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad'],
  [
    '{{toJson (get "/db/port")}} {{toJson (keys (dict))}} {{toJson datetime}} {{empty (get "/empty")}} {{empty datetime}}',
    '{"Key":"/db/port","Value":"5432"} [] "2023-11-14T22:13:20.123Z" false false',
  ],
];

const errorCases: readonly (readonly [string, string])[] = [
  ['{{ternary "a" "b" "true"}}', 'ternary: the condition must be a boolean'],
  ['{{fromJson "{"}}', 'fromJson: invalid JSON'],
  ['{{regexMatch "(" "x"}}', 'regexMatch: the pattern is not a valid regular expression'],
  ['{{regexMatch "^(a+)+$" (print (repeat 50 "a") "!")}}', 'regexMatch: pattern matching timed out after 100 ms'],
  ['{{repeat 99999999999 "ab"}}', 'repeat: the template creates a string of more than'],
  ['{{indent 99999999999 "ab"}}', 'indent: the template creates a string of more than'],
  ['{{keys "a"}}', 'keys: expected a map, but the value is of type string'],
  ['{{append "a" 1}}', 'append: expected a list, but the value is of type string'],
  ['{{include "header.tmpl"}}', 'include: file "header.tmpl" not found in the templates directory'],
];

const toByteString = (text: string) => Buffer.from(text).toString('latin1');

describe('functions from the confd fork', () => {
  it.each(cases)('render %j', (template, output) => {
    expect(render(toByteString(template))).toBe(toByteString(output));
  });

  it.each(errorCases)('reject %j', (template, message) => {
    expect(() => render(template)).toThrow(message);
  });
});

describe('regular expressions', () => {
  it('do not time out while the process is stalled', () => {
    const stall = vi.spyOn(RegExp.prototype, Symbol.match).mockImplementationOnce(() => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000);
      return null;
    });
    onTestFinished(() => stall.mockRestore());
    expect(render('{{regexFind "b+" "abbc"}}')).toBe('bb');
  });

  it("are not charged for the CPU time of the process's other threads", () => {
    let user = 0;
    const usage = vi.spyOn(process, 'cpuUsage').mockImplementation(() => {
      user += 1_000_000;
      return { user, system: 0 };
    });
    onTestFinished(() => usage.mockRestore());
    expect(render('{{regexFind "b+" "abbc"}}')).toBe('bb');
  });

  it('keep accepting lookarounds and backreferences, which Go lacks', () => {
    expect(render('{{regexFind `(?<=:)([[:digit:]])\\1(?!0)` "a:110 b:22"}}')).toBe('22');
  });
});
