/**
 * Go templates and the output that Go 1.26 produces for them with confd's functions. The output for the whole-file
 * cases was derived without running them. All strings are byte strings: `\xc3\xab` is a single UTF-8 character.
 */

export const keys: Readonly<Record<string, string>> = {
  '/web/a:1': '10.0.0.2:80',
  '/web/b:2': '10.0.0.1:80',
  '/web/c/deep': 'x',
  '/db/port': '5432',
  '/db/name': 'shop',
  '/list': 'a,b,,c',
  '/empty': '',
  '/text': 'Zo\xc3\xab \xc3\x9f',
  '/raw': 'a\xffb',
  '/html': '<a href="x">Tom & Jerry\'s</a>',
  '/json': '{"host":"db1","port":5432,"big":1000000,"tags":["x","y"],"none":null,"deep":{"on":true}}',
  '/array': '["a",["b",{"c":1}],null,2.5]',
};

/** Template and output pairs, grouped by topic. */
export const expected: Readonly<Record<string, readonly (readonly [string, string])[]>> = {
  'whole files: plain, exists, iteration, many keys, nested': [
    [
      '[database]\nhost={{getv "/db/name"}}\nport={{getv "/db/port"}}\nuser={{getv "/db/user" "root"}}\n',
      '[database]\nhost=shop\nport=5432\nuser=root\n',
    ],
    [
      '{{if exists "/db/port"}}\nport: {{getv "/db/port"}}\n{{end}}{{if exists "/db"}}folder{{end}}\n',
      '\nport: 5432\n\n',
    ],
    [
      'upstream web {\n{{range gets "/web/*"}}\n  server {{.Value}};\n{{end}}\n}\n',
      'upstream web {\n\n  server 10.0.0.2:80;\n\n  server 10.0.0.1:80;\n\n}\n',
    ],
    ['{{range getvs "/*/*"}}{{.}} {{end}}{{len (gets "/*")}}\n', '10.0.0.1:80 10.0.0.2:80 5432 shop 7\n'],
    [
      '{{range $dir := lsdir "/web"}}{{range ls (printf "/web/%s" $dir)}}{{$dir}}/{{.}}={{getv (printf "/web/%s/%s" $dir .)}}\n{{end}}{{end}}',
      'c/deep=x\n',
    ],
  ],
  'actions and text': [
    ['plain', 'plain'],
    ['{{getv "/db/port"}}', '5432'],
    ['a{{"b"}}c{{`d\\n`}}e', 'abcd\\ne'],
    [
      "{{1}} {{1.50}} {{1e6}} {{0x1F}} {{017}} {{1_000}} {{'a'}} {{true}} {{1+2i}}",
      '1 1.5 1e+06 31 15 1000 97 true (1+2i)',
    ],
    ['{{getv "/db/port"}}}', '5432}'],
    ['{ {{1}} } }}', '{ 1 } }}'],
    ['C:\\srv\\{{getv "/db/name"}}\\www', 'C:\\srv\\shop\\www'],
    ['{{"\\t\\"q\\"\\u00e9\\x41\\101"}}', '\t"q"\xc3\xa9AA'],
    ['{{.}} {{$}}', '<no value> <no value>'],
    ['{{getv "/raw"}}', 'a\xffb'],
    ['\xff{{1}}\xfe', '\xff1\xfe'],
    ['{{- 1 -}} x', '1x'],
    ['a \n {{- 1 -}} \n b', 'a1b'],
    ['a {{-1}} b', 'a -1 b'],
    ['{{/* a comment with {{braces}} */}}x', 'x'],
    ['a {{- /* c */ -}} b', 'ab'],
    ['{{print\n  1\n}}', '1'],
  ],
  pipelines: [
    ['{{"a" | printf "%s-%s" "b"}}', 'b-a'],
    ['{{getv "/db/name" | toUpper | printf "%q"}}', '"SHOP"'],
    ['{{5 | sub 20}}', '15'],
    ['{{(json (getv "/json")).deep.on}}', 'true'],
    ['{{len (split (getv "/list") ",")}}', '4'],
    ['{{(split "a b" " ") | len | printf "%03d"}}', '002'],
    ['{{(get "/db/port").Value}}', '5432'],
    ['{{"/db/name" | getv | or "x"}}', 'x'],
    ['{{getv "/none" (getv "/db/name")}}', 'shop'],
    ['{{or "" 0 "x" (getv "/none")}} {{and 1 "" (getv "/none")}}|', 'x |'],
    ['{{not ""}} {{not 1}}', 'true false'],
  ],
  variables: [
    ['{{$x := 1}}{{$x}}{{$x = 2}}{{$x}}', '12'],
    ['{{$x := 1}}{{if true}}{{$x := 2}}{{$x}}{{end}}{{$x}}', '21'],
    ['{{$x := 1}}{{if true}}{{$x = 2}}{{end}}{{$x}}', '2'],
    ['{{$s := 0}}{{range seq 1 4}}{{$s = add $s .}}{{end}}{{$s}}', '10'],
    ['{{if $x := getv "/db/name"}}{{$x}}{{end}}', 'shop'],
    ['{{with $x := 3}}{{$x}}{{.}}{{end}}', '33'],
    [
      '{{$j := json (getv "/json")}}{{$j.host}}:{{$j.port}} {{$j.deep.on}} {{$j.missing}} {{$j.none}} {{$j.missing.more}}',
      'db1:5432 true <no value> <no value> <no value>',
    ],
  ],
  'if, with and else': [
    ['{{if 1}}a{{else}}b{{end}}', 'a'],
    ['{{if ""}}a{{else if 0}}b{{else if "x"}}c{{else}}d{{end}}', 'c'],
    ['{{with ""}}a{{else with "x"}}{{.}}{{else}}c{{end}}', 'x'],
    ['{{with get "/db/port"}}{{.Key}}={{.Value}}{{end}}', '/db/port=5432'],
    [
      '{{if "false"}}text{{end}}{{if 0.0}}zero{{end}}{{if split "" ","}}one item{{end}}{{if ls "/none"}}never{{end}}',
      'textone item',
    ],
    ['{{if exists "/db"}}folder{{end}}{{if exists "/db/port"}}key{{end}}', 'key'],
    ['{{if and (lt 1 2) (ne "a" "b")}}both{{end}}', 'both'],
  ],
  range: [
    ['{{range gets "/web/*"}}{{.Key}}={{.Value}}};{{end}}', '/web/a:1=10.0.0.2:80};/web/b:2=10.0.0.1:80};'],
    ['{{range $i, $v := getvs "/web/*"}}{{$i}}:{{$v}} {{end}}', '0:10.0.0.1:80 1:10.0.0.2:80 '],
    ['{{range $v := split "a b" " "}}<{{$v}}>{{end}}', '<a><b>'],
    [
      '{{range $k, $v := json (getv "/json")}}{{$k}}={{$v}} {{end}}',
      'big=1e+06 deep=map[on:true] host=db1 none=<no value> port=5432 tags=[x y] ',
    ],
    ['{{range 3}}{{.}}{{end}}{{range $i := 2}}{{$i}}{{end}}', '01201'],
    ['{{range 0}}x{{else}}none{{end}}{{range ls "/none"}}x{{else}}none{{end}}', 'nonenone'],
    ['{{range seq 1 9}}{{if eq . 3}}{{continue}}{{end}}{{if gt . 5}}{{break}}{{end}}{{.}}{{end}}', '1245'],
    ['{{range seq 1 3}}{{$o := .}}{{range seq 1 9}}{{if gt . $o}}{{break}}{{end}}{{.}}{{end}};{{end}}', '1;12;123;'],
    ['{{$i := 9}}{{$v := 9}}{{range $i, $v = ls "/web"}}{{end}}{{$i}}{{$v}}', '2c'],
    ['{{range lsdir "/web"}}{{.}}{{end}} {{range ls "/web"}}{{.}} {{end}}', 'c a:1 b:2 c '],
    ['{{range .}}x{{else}}nothing{{end}}', 'nothing'],
  ],
  templates: [
    [
      '{{define "row"}}<{{.}}>{{end}}{{template "row" 1}}{{template "row" "x"}}{{template "row"}}',
      '<1><x><<no value>>',
    ],
    ['{{template "late" 1}}{{define "late"}}[{{.}}]{{end}}', '[1]'],
    ['{{block "b" "x"}}{{.}}!{{end}}{{template "b" "y"}}', 'x!y!'],
    ['{{define "a"}}{{if gt . 0}}{{.}}{{template "a" (sub . 1)}}{{end}}{{end}}{{template "a" 3}}', '321'],
    ['{{define "a"}}{{$}}{{end}}{{$x := 1}}{{template "a" $x}}', '1'],
    ['{{define "a"}}x{{end}}{{define "a"}} {{end}}{{template "a"}}', 'x'],
  ],
  comparisons: [
    [
      '{{eq 1 1}} {{eq 1 2 1}} {{eq "a" "b"}} {{ne 1 2}} {{lt 1 2}} {{le 2 2}} {{gt "b" "a"}} {{ge 1.5 1.5}}',
      'true true false true true true true true',
    ],
    ['{{eq nil nil}} {{eq (json (getv "/json")).none nil}} {{ne "a" nil}}', 'true true true'],
    ['{{eq \'a\' 97}} {{eq (index "abc" 0) 97}} {{eq 1.0 1.0}}', 'true true true'],
    ['{{eq (get "/db/port") (get "/db/port")}}', 'true'],
    ['{{eq (jsonArray "null") nil}} {{eq (seq 2 1) nil}}', 'true true'],
  ],
  printing: [
    ['{{gets "/web/*"}}', '[{/web/a:1 10.0.0.2:80} {/web/b:2 10.0.0.1:80}]'],
    [
      '{{getvs "/web/*"}} {{ls "/"}} {{seq 1 3}} {{seq 3 1}}',
      '[10.0.0.1:80 10.0.0.2:80] [array empty html json list raw text] [1 2 3] []',
    ],
    ['{{json (getv "/json")}}', 'map[big:1e+06 deep:map[on:true] host:db1 none:<nil> port:5432 tags:[x y]]'],
    ['{{jsonArray (getv "/array")}}', '[a [b map[c:1]] <nil> 2.5]'],
    ['{{index (jsonArray (getv "/array")) 2}} {{print (index (jsonArray (getv "/array")) 2)}}', '<no value> <nil>'],
    ['{{print 1 2 "x" 3 4}} {{print "a" "b"}} {{println 1 "x" nil}}', '1 2x3 4 ab 1 x <nil>\n'],
    ['{{map "b" 1 "a" nil}} {{map}}', 'map[a:<nil> b:1] map[]'],
    [
      '{{1000000.0}} {{999999.0}} {{123456789.0}} {{0.00001}} {{1e20}} {{1e21}} {{-0.0}}',
      '1e+06 999999 1.23456789e+08 1e-05 1e+20 1e+21 -0',
    ],
  ],
  printf: [
    ['{{printf "%d|%05d|%-6d|%+d|% d|%6d|%.4d" 42 42 42 42 42 42 42}}', '42|00042|42    |+42| 42|    42|0042'],
    [
      '{{printf "%x|%X|%#x|%o|%#o|%O|%b|%c|%q|%U|%#U" 228 228 228 228 228 228 228 228 228 228 228}}',
      "e4|E4|0xe4|344|0344|0o344|11100100|\xc3\xa4|'\xc3\xa4'|U+00E4|U+00E4 '\xc3\xa4'",
    ],
    [
      '{{printf "%s|%10s|%-10s|%.2s|%q|%x|% x|%#x" "Zo\xc3\xab" "Zo\xc3\xab" "Zo\xc3\xab" "Zo\xc3\xab" "Zo\xc3\xab" "Zo\xc3\xab" "Zo\xc3\xab" "Zo\xc3\xab"}}',
      'Zo\xc3\xab|       Zo\xc3\xab|Zo\xc3\xab       |Zo|"Zo\xc3\xab"|5a6fc3ab|5a 6f c3 ab|0x5a6fc3ab',
    ],
    ['{{printf "%q %+q %#q %q" "a\\tb" "\xc3\xa9" "raw" "\\xff`"}}', '"a\\tb" "\\u00e9" `raw` "\\xff`"'],
    [
      '{{printf "%f|%.2f|%8.3f|%-8.1f|%+.1f|%08.2f|%e|%E|%g|%G" 3.14159 3.14159 3.14159 3.14159 3.14159 -3.14159 31415.9 31415.9 31415.9 1e-10}}',
      '3.141590|3.14|   3.142|3.1     |+3.1|-0003.14|3.141590e+04|3.141590E+04|31415.9|1E-10',
    ],
    ['{{printf "%.0f %.0f %.0f %.1f %.2f" 0.5 1.5 2.5 0.25 1.005}}', '0 2 2 0.2 1.00'],
    ['{{printf "%t %v %5t" true false true}}', 'true false  true'],
    [
      '{{printf "%v %+v %#v %T" (get "/db/port") (get "/db/port") (get "/db/port") (get "/db/port")}}',
      '{/db/port 5432} {Key:/db/port Value:5432} memkv.KVPair{Key:"/db/port", Value:"5432"} memkv.KVPair',
    ],
    [
      '{{printf "%#v %#v %#v %#v" "x" (getvs "/web/*") 1.0 (map "a" 1)}}',
      '"x" []string{"10.0.0.1:80", "10.0.0.2:80"} 1 map[string]interface {}{"a":1}',
    ],
    ['{{printf "%d %s" (seq 1 3) (split "a b" " ")}}', '[1 2 3] [a b]'],
    ['{{printf "%*d|%-*d|%.*f" 5 42 5 42 2 3.14159}}', '   42|42   |3.14'],
    ['{{printf "%[2]d %[1]d %d" 1 2}}', '2 1 2'],
    ['{{printf "%T %T %T %T %T" 1 1.0 "x" true nil}}', 'int float64 string bool <nil>'],
    ['{{printf "100%% %d%%" 5}}', '100% 5%'],
    ['{{printf "%x %X %b" 1.5 -1.5 1.5}}', '0x1.8p+00 -0X1.8P+00 6755399441055744p-52'],
    ['{{printf "%v %.2f" 1+2i 1.5i}}', '(1+2i) (0.00+1.50i)'],
  ],
  'mistakes in printf': [
    [
      '{{printf "%d" "x"}} {{printf "%s" 42}} {{printf "%t" 1}} {{printf "%d" 1.5}}',
      '%!d(string=x) %!s(int=42) %!t(int=1) %!d(float64=1.5)',
    ],
    [
      '{{printf "%d"}} {{printf "%d" 1 2 "x"}} {{printf "%z" 1}} {{printf "%"}} {{printf "%!"}}',
      '%!d(MISSING) 1%!(EXTRA int=2, string=x) %!z(int=1) %!(NOVERB) %!!(MISSING)',
    ],
    [
      '{{printf "%s" nil}} {{printf "%v" nil}} {{printf "%d" (split "a b" " ")}}',
      '%!s(<nil>) <nil> [%!d(string=a) %!d(string=b)]',
    ],
    [
      '{{printf "%[5]d" 1}} {{printf "%[x]d" 1}} {{printf "%*d" "a" 1}} {{printf "%.*d" -1 5}}',
      '%!d(BADINDEX) %!d(BADINDEX) %!(BADWIDTH)1 %!(BADPREC)5',
    ],
  ],
  'index, slice and len': [
    [
      '{{index (split "a b c" " ") 1}} {{index "abc" 1}} {{index (json (getv "/json")) "tags" 0}} {{index (jsonArray (getv "/array")) 1 1 "c"}}',
      'b 98 x 1',
    ],
    ['{{slice "abcdef" 2}} {{slice "abcdef" 1 3}} {{slice (split "a b c" " ") 1}} {{slice "x"}}', 'cdef bc [b c] x'],
    ['{{len "Zo\xc3\xab"}} {{len (map "a" 1)}} {{len (gets "/web/*")}}', '4 1 2'],
    ['{{$l := split "a b c" " "}}{{$p := slice $l 0 2}}{{$r := reverse $p}}{{$l}}', '[b a c]'],
  ],
  escaping: [
    ['{{html (getv "/html")}}', '&lt;a href=&#34;x&#34;&gt;Tom &amp; Jerry&#39;s&lt;/a&gt;'],
    ['{{js (getv "/html")}}', '\\u003Ca href\\u003D\\"x\\"\\u003ETom \\u0026 Jerry\\\'s\\u003C/a\\u003E'],
    ['{{urlquery "a b&c=d/\xc3\xa9"}}', 'a+b%26c%3Dd%2F%C3%A9'],
    ['{{html "x" 1 2 "y"}} {{html nil}}', 'x1 2y &lt;no value&gt;'],
    ['{{js "\\u2028\\n"}}', '\\u2028\\u000A'],
  ],
  'functions of confd': [
    ['{{base "/a/b/"}} {{dir "/a/b/"}} {{dir "/a/b"}} {{base "/"}} {{base ""}}', 'b /a/b /a / .'],
    [
      '{{join (split (getv "/list") ",") ";"}} {{split "a\xc3\xb1b" ""}} {{len (split "" ",")}}',
      'a;b;;c [a \xc3\xb1 b] 1',
    ],
    ['{{toUpper (getv "/text")}} {{toLower "\xc3\x80\xce\xa3"}}', 'ZO\xc3\x8b \xc3\x9f \xc3\xa0\xcf\x83'],
    [
      '{{contains "abc" "b"}} {{hasPrefix "abc" "ab"}} {{hasSuffix "abc" "ab"}} {{trimSuffix "a.conf" ".conf"}}',
      'true true false a',
    ],
    ['{{replace "aaa" "a" "b" 2}} {{replace "ab" "" "-" -1}} {{replace "" "" "x" -1}}', 'bba -a-b- x'],
    ['{{base64Encode "two\\nlines"}} {{base64Decode "Wm/Dqw=="}}', 'dHdvCmxpbmVz Zo\xc3\xab'],
    [
      '{{parseBool "T"}} {{atoi "-007"}} {{add 1 2}} {{sub 1 2}} {{mul 3 4}} {{div -7 2}} {{mod -7 2}}',
      'true -7 3 -1 12 -3 -1',
    ],
    ["{{add 9223372036854775807 1}} {{add 1.0 'a'}}", '-9223372036854775808 98'],
    [
      '{{$l := split "ccc a bb" " "}}{{sortByLength $l}} {{$l}} {{reverse $l}} {{$l}}',
      '[a bb ccc] [a bb ccc] [ccc bb a] [ccc bb a]',
    ],
    ['{{range sortKVByLength (gets "/*/*")}}{{.Key}} {{end}}', '/db/name /db/port /web/a:1 /web/b:2 '],
    ['{{reverse (gets "/web/*")}} {{reverse "text"}}', '[{/web/a:1 10.0.0.2:80} {/web/b:2 10.0.0.1:80}] text'],
    ['{{getenv "ROSTER_TEST_UNSET" "d"}}|{{getenv "ROSTER_TEST_UNSET"}}|', 'd||'],
    ['{{getv "/empty"}}|{{getv "/empty" "d"}}|{{getv "/none" "d" "e"}}', '||d'],
    [
      '{{ls "/"}} {{ls "/web"}} {{ls "/db/port"}} {{ls "/db/port/"}} {{lsdir "/"}} {{lsdir "/web/"}} {{ls "web"}}',
      '[array empty html json list raw text] [a:1 b:2 c] [port] [] [] [c] []',
    ],
    [
      '{{gets "/web/?:*"}} {{getvs "/[d]b/*"}} {{len (gets "*")}}',
      '[{/web/a:1 10.0.0.2:80} {/web/b:2 10.0.0.1:80}] [5432 shop] 0',
    ],
    ['{{fileExists "/"}} {{fileExists "/no/such/file"}}', 'true false'],
    [
      '{{(datetime).UTC.Format "Mon 2 Jan 2006 15:04:05.000 MST, 3PM"}} {{(datetime).UTC.Month}} {{(datetime).Unix}}',
      'Tue 14 Nov 2023 22:13:20.123 UTC, 10PM November 1700000000',
    ],
  ],
};
