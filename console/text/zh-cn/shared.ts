/** Words that several screens use. */
export const shared: Readonly<Record<string, string>> = {
  'Type {text} to confirm': '请输入 {text} 以确认',
  Cancel: '取消',
  'Copy as': '复制为',
  Copied: '已复制',
  'Copy failed': '复制失败',
  'The values are too different to compare line by line.': '两个值差异过大，无法逐行对比。',
  '{added} added, {removed} removed': '新增 {added} 行，删除 {removed} 行',
  '{n} unchanged lines': '{n} 行未变更',
  '{n} lines changed': '{n} 行变更',
  d: '天',
  h: '小时',
  min: '分钟',
  s: '秒',
};
