demo
#! found 'demo'; expected fields: {fields}
