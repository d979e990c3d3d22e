/** The screen Releases, and what is published from other screens. */
export const releases: Readonly<Record<string, string>> = {
  Releases: '发布',
  Release: '发布',
  'No.': '编号',
  When: '时间',
  'Runs on': '运行数',
  Prefix: '前缀',
  Publish: '发布',
  Configurations: '配置',
  'The releases could not be read.': '无法读取发布记录。',
  'The release could not be read.': '无法读取此发布。',

  // nothing is released yet
  'There are no releases yet.': '还没有发布。',
  '{prefix} has no releases.': '{prefix} 没有发布。',
  'A release is a numbered copy of all keys below a prefix, with who published it, when and why. It is the way back, and can be tried on a few programs first.':
    '发布是某个前缀下所有键的编号副本，并记录发布人、时间和原因。您可以随时退回到它，也可以先在少数程序上灰度。',
  'Make the first release…': '创建第一次发布…',
  'Another configuration…': '其他配置…',
  'The first release of a configuration': '配置的第一次发布',
  'It records all keys below a prefix as they are, and changes none.': '按现状记录前缀下的所有键，不做任何更改。',
  'Keys below {prefix} are Roster’s own.': '{prefix} 下的键由 Roster 自己使用。',

  // who runs what
  'Release {release} is stable.': '发布 {release} 已全量。',
  'Release {release} is stable, running on {n}/{all} instances.': '发布 {release} 已全量，{n}/{all} 个实例正在运行。',
  'Release {release} is in canary.': '发布 {release} 正在灰度。',
  'Release {release} has been in canary since {time}, running on {n}/{all} canary instances.':
    '发布 {release} 自 {time} 起灰度，{n}/{all} 个灰度实例正在运行。',
  '*{who} rejected release {release}.*': '*{who} 拒绝了发布 {release}。*',
  '*{who} rejected release {release}*, in canary since {time}.':
    '*{who} 拒绝了发布 {release}*，该发布自 {time} 起灰度。',
  'The release records are damaged, so this page may be inaccurate. A new release repairs them.':
    '发布记录已损坏，此页面可能不准确。创建新的发布即可修复。',
  'The release records are damaged, so this page may be inaccurate. Abort the canary first.':
    '发布记录已损坏，此页面可能不准确。请先中止灰度。',
  'The other instances stay on release {n}.': '其他实例仍使用发布 {n}。',
  '{release}, in canary': '{release}，灰度中',
  '{release}, stable': '{release}，全量',
  '{release}, rejected by {n}': '{release}，{n} 个拒绝',
  'Who runs which release': '各实例运行的发布',
  'No release': '无发布',
  'Still {release}': '仍为 {release}',
  'Still on release {release}.': '仍运行发布 {release}。',
  'Changed since, without a release: {keys}.': '此后未经发布的更改：{keys}。',

  // the list
  'in canary': '灰度中',
  stable: '全量',
  'canary on {some} of {all}, aborted': '在 {all} 个中的 {some} 个上灰度，已中止',
  'Release {n}': '发布 {n}',
  'Back to {n}': '退回到 {n}',
  'release {n} again': '重复发布 {n}',
  'for everyone': '全量',
  'Go back…': '退回…',
  'Go back': '退回',
  'Go back to release {n}…': '退回到发布 {n}…',

  // one release
  'Canary progress': '灰度进展',
  'Started the canary': '开始灰度',
  'Running the canary': '正在运行灰度发布',
  'Rejected: {why}': '已拒绝：{why}',
  '{n} against': '{n} 对比',
  nothing: '无',
  'Compare with release {n}': '与发布 {n} 比较',
  '{n} of {all} keys differ': '{all} 个键中有 {n} 个不同',
  'All values are the same.': '所有值都相同。',
  'The value is different.': '值不同。',
  new: '新增',
  deleted: '已删除',

  // a save in the editor of keys
  'as a canary on {instances}': '在 {instances} 上灰度',
  '{label}, {n} instances': '{label}，{n} 个实例',
  'This changes only the key, because release {n} is in canary.': '由于发布 {n} 正在灰度，这只会更改此键。',
  'View the canary': '查看灰度',
  'As release {n} of {prefix}': '作为 {prefix} 的发布 {n}',
  'no, change only this key': '否，仅更改此键',

  // publishing
  'Promote…': '全量发布…',
  Promote: '全量发布',
  'Abort canary…': '中止灰度…',
  'Abort canary': '中止灰度',
  'Promote release {n} to all instances?': '将发布 {n} 推广到所有实例？',
  'Abort the canary of release {n}?': '中止发布 {n} 的灰度？',
  'All instances will run release {n}.': '所有实例将运行发布 {n}。',
  'Make it a release…': '创建为发布…',
  'Go back to release {n}?': '退回到发布 {n}？',
  'Make a release of the keys as they are?': '将键的现状创建为发布？',
  'Also take back what was changed without a release: {keys}': '同时撤销未经发布的更改：{keys}',

  // errors
  'There are no keys under {prefix}.': '{prefix} 下没有键。',
  '{prefix} already has releases.': '{prefix} 已有发布。',
  '{prefix} already has releases, and configurations cannot be nested.': '{prefix} 已有发布，而配置不能相互嵌套。',
  '{prefix} has more than {max} of values.': '{prefix} 的值超过了 {max}。',
  'The values total {size}; a release is limited to {max}.': '这些值共 {size}，而一次发布最多 {max}。',
  'This changes {n} keys; a release is limited to {max}.': '这会更改 {n} 个键，而一次发布最多更改 {max} 个。',
  'Canary in progress for release {n}. Promote or abort it first.': '发布 {n} 正在灰度：请先全量发布或中止灰度。',
  'A canary needs a stable release. Publish one first.': '灰度需要已有全量发布：请先发布一次。',
  'No instance is subscribed to {prefix}.': '没有实例订阅 {prefix}。',
  'No instance matches {label}.': '没有实例匹配 {label}。',
  'Release {n} is missing or damaged.': '发布 {n} 不存在或已损坏。',
  'The configuration has changed. Review it and try again.': '配置已被更改：请重新查看后再试。',
  'Drift in {keys} conflicts with this release. Abort the canary and publish again.':
    '{keys} 未经发布就被更改，与此发布冲突：请中止灰度并重新发布。',
};
