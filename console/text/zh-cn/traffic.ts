/** Failing requests, on every screen. */
export const traffic: Readonly<Record<string, string>> = {
  'A canary analysis is waiting for new instances.': '灰度分析正在等待新实例。',
  'Canary analysis, step {step} of 2: the new instances have failed {failures} of {requests} requests, and the others {otherFailures} of {otherRequests}.':
    '灰度分析，第 {step} 步（共 2 步）：新实例的 {requests} 个请求中有 {failures} 个失败，其他实例的 {otherRequests} 个请求中有 {otherFailures} 个失败。',
  Failing: '请求失败',
  'Failing requests': '请求失败',
  '{n} instances failing': '{n} 个实例请求失败',
  '{n} instances failing requests': '{n} 个实例请求失败',
  '{n} routes failing': '{n} 条路由请求失败',
  'On {node}, {finding}.': '{node}：{finding}。',
  'On {node} since {time}: {finding}': '{node}，自 {time} 起：{finding}',
  '*Requests for {route} are failing*': '*{route} 的请求失败*',
  '*Requests for {route} have been failing* since {time}': '自 {time} 起，*{route} 的请求持续失败*',
  '*{n} routes of {name} are failing*': '*{name} 有 {n} 条路由请求失败*',
  '*{n} routes of {name} have been failing* since {time}': '自 {time} 起，*{name} 有 {n} 条路由请求持续失败*',
  '*{name}/{id} is failing requests*': '*{name}/{id} 的请求失败*',
  '*{name}/{id} has been failing requests* since {time}': '自 {time} 起，*{name}/{id} 的请求持续失败*',
  '*{n} {name} instances are failing requests*': '*{name} 有 {n} 个实例请求失败*',
  '*{n} {name} instances have been failing requests* since {time}': '自 {time} 起，*{name} 有 {n} 个实例请求持续失败*',
  'Check that the registered address and port are reachable from {node}.': '请检查能否从 {node} 访问注册的地址和端口。',
  'Check the service’s dependencies, and roll back a recent change.': '请检查服务的依赖项，并回滚最近的变更。',
  'Read the instance’s log. To stop its traffic, drain it.': '请查看实例的日志。要停止其流量，请排空该实例。',
  'Failing requests may be hidden: failed to read {prefix}.': '失败的请求可能未显示：读取 {prefix} 失败。',
  'Failing requests may be hidden: you do not have permission to read {prefix}.':
    '失败的请求可能未显示：你没有读取 {prefix} 的权限。',
};
