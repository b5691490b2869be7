// A processor names each right that it lacks, and needs no more than its guide lists.
import { expect, onTestFinished, test } from 'vitest'
import { processor } from '../../src/process/process.ts'
import { Operation, PatternType, ResourceType } from '../../src/security/acl/acl.ts'
import { ADMIN, openFixture, passwordOf, statusOf } from '../edge/secured/fixture.ts'

const { READ, WRITE, CREATE, DESCRIBE_CONFIGS } = Operation

test('a processor asks for its rights one by one', { timeout: 180_000 }, async () => {
  const stage = await openFixture({ users: ['app'] })
  onTestFinished(() => stage.close())
  await statusOf(stage.builtIn(ADMIN, 'POST /v1/topics/in/records', { key: 'k' }))
  const warnings: string[] = []
  const step = (password = passwordOf('app'), input = 'in') => {
    const login = { user: 'app', password }
    const onWarning = (text: string): number => warnings.push(text)
    const app = processor({ url: stage.url, name: 'p', tasks: 1, login, onWarning })
    app.from(input).count('n').to('out')
    return app.step({ budgetMs: 120_000 })
  }
  await expect(step('wrong')).rejects.toThrow("'token' or 'login'")
  const own = { resourceName: 'p.processor', patternType: PatternType.PREFIXED }
  const group = { resourceName: 'p.processor', resourceType: ResourceType.GROUP }
  for (const [text, resource, operations] of [
    [/from\(in\) cannot describe/, { resourceName: 'in' }, [Operation.DESCRIBE, DESCRIBE_CONFIGS]],
    [/topic 'p.processor'/, own, [CREATE, READ, WRITE, DESCRIBE_CONFIGS]],
    [/group 'p.processor'/, group, [READ]],
    [/to\(out\) cannot describe/, { resourceName: 'out' }, [Operation.DESCRIBE, DESCRIBE_CONFIGS]],
    [/to\(out\) cannot create/, { resourceName: 'out' }, [CREATE]],
    [/from\(in\) cannot read/, { resourceName: 'in' }, [READ]],
    [/to\(out\) cannot write/, { resourceName: 'out' }, [WRITE]],
  ] as const) {
    await expect(step()).rejects.toThrow(text)
    await stage.add(
      ...operations.map((operation) => ({ principal: 'User:app', ...resource, operation })),
    )
  }
  expect(await step()).toMatchObject({ written: 1, done: true })
  expect(warnings).toEqual([])

  // Read allows Describe, so only the settings are hidden.
  await statusOf(stage.builtIn(ADMIN, 'POST /v1/topics/more/records', { key: 'k' }))
  await stage.add({ principal: 'User:app', resourceName: 'more', operation: READ })
  expect(await step(undefined, 'more')).toMatchObject({ written: 1 })
  expect(warnings).toEqual([expect.stringContaining("DescribeConfigs on 'more'")])
})
