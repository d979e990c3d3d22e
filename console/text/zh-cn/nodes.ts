/** The Nodes screen, and the problems of nodes. */
export const nodes: Readonly<Record<string, string>> = {
  Nodes: '节点',
  Node: '节点',
  Runs: '运行组件',
  Agent: 'Agent',
  Renderer: '渲染器',
  Alive: '在线',
  Stale: '已过时',
  'Name or version': '名称或版本',
  'Search nodes': '搜索节点',
  'Failed to load nodes.': '加载节点失败。',
  'No matching nodes.': '没有匹配的节点。',
  '{n} nodes': '{n} 个节点',
  '{n} unreachable': '{n} 个不可达',
  '{n} with unknown status': '{n} 个状态未知',
  'You do not have permission to read {prefix}, so unreachable nodes are not shown.':
    '你没有读取 {prefix} 的权限，因此无法显示不可达的节点。',
  'No nodes yet. Agents, and renderers that run with --publish, appear here.':
    '还没有节点。Agent 以及使用 --publish 运行的渲染器会显示在这里。',
  'Since {time} or earlier.': '始于 {time} 或更早。',
  'It had {n} instances.': '此前有 {n} 个实例。',
  'Drained until you run rosterctl node resume {name}.': '已排空，运行 rosterctl node resume {name} 可恢复。',
  'No readable node record.': '没有可读取的节点记录。',
  'Holding expired instances of {services}.': '正在保留 {services} 的过期实例。',
  'The {reader} reader has never been current: {cause}.': '{reader} 读取器从未同步：{cause}。',
  'The {reader} reader has been stale since {time}: {cause}.': '{reader} 读取器自 {time} 起已过时：{cause}。',
  '*Node {name} is unreachable*': '*节点 {name} 不可达*',
  'Its files may be out of date.': '其文件可能已过时。',
  'If it was removed on purpose, run rosterctl node forget {name}.':
    '如果该节点是有意移除的，请运行 rosterctl node forget {name}。',
  '*{name} is serving stale data*': '*{name} 正在提供过时的数据*',
  '{n} nodes do not report their status.': '{n} 个节点未上报状态。',
};
