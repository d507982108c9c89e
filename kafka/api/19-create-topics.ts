/** The handler and required ACLs of CreateTopics. */
import { NONE, TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import {
  type CreateTopicsResponse,
  createTopics as schema,
} from '../../base/wire/messages/19-create-topics.ts'
import { type ApiOf, defineApi } from './define.ts'

export const createTopics: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: {
    parts: [
      {
        list: 'topics',
        answers: 'topics',
        needs: [
          {
            to: 'create',
            on: 'topic',
            name: ({ name }) => name,
            or: [{ to: 'create', on: 'cluster' }],
          },
        ],
      },
    ],
    within: [{ to: 'describeConfigs', on: 'topic' }],
  },
  async handle(context, request) {
    const answer = await context.broker.controller.ask(createTopics, request, context)
    const seesSettings = ({ name }: { readonly name: string }) =>
      context.permissions.allows('describeConfigs', 'topic', name)
    return {
      ...answer,
      topics: answer.topics.map((topic) =>
        topic.errorCode !== NONE || seesSettings(topic) ? topic : withoutSettings(topic),
      ),
    }
  },
  errorResponse: (_context, { topics }, { errorCode, message: errorMessage }) => ({
    topics: topics.map(({ name }) => ({
      name,
      errorCode,
      errorMessage,
      configs: [],
    })),
  }),
})

function withoutSettings({ name, topicId, errorCode }: CreateTopicsResponse['topics'][number]) {
  const topicConfigErrorCode = TOPIC_AUTHORIZATION_FAILED
  return { name, topicId, errorCode, errorMessage: null, topicConfigErrorCode, configs: [] }
}
