/** The Nodes screen, and the problems of nodes. */
export const nodes: Readonly<Record<string, string>> = {
  Nodes: '节点',
  Node: '节点',
  Runs: '运行组件',
  Agent: 'Agent',
  'Drain node {name}?': '排空节点 {name}？',
  'Resume node {name}?': '恢复节点 {name}？',
  'Its instances receive no new traffic until you resume the node.': '恢复节点之前，其实例不会接收新流量。',
  'Several clusters have a node with this name. Use rosterctl with one of these names: {names}.':
    '多个集群都有同名节点。请在 rosterctl 中使用以下名称之一：{names}。',
  'This stops new traffic to {instances}: {services}.': '这会停止向 {instances}发送新流量：{services}。',
  'Instances that start on the node are drained too, until you resume it.':
    '恢复之前，在该节点上启动的实例也会被排空。',
  'The node also runs instances that are not listed here, and may be the last of their services: {services}.':
    '该节点还运行着未在此列出的实例，它们可能是所属服务的最后一个实例：{services}。',
  'The instances on {name} stay drained until you resume it.': '恢复 {name} 之前，其上的实例保持排空。',
  'A separate drain or maintenance still covers {instances}: {services}.':
    '{instances}仍处于单独的排空或维护中：{services}。',
  'The node is not drained.': '该节点未被排空。',
  'The instances have changed since you opened this dialog. Review the action again.':
    '打开此对话框后实例已发生变化，请重新检查此操作。',
  'The instance is no longer registered.': '该实例已不再注册。',
  'This ends the drain. The maintenance continues until you resume again.': '这会结束排空。再次恢复之前，维护将继续。',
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
  'No nodes yet. Agents and renderers appear here.': '还没有节点。Agent 和渲染器会显示在这里。',
  'Since {time} or earlier.': '始于 {time} 或更早。',
  'It had {n} instances.': '此前有 {n} 个实例。',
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
