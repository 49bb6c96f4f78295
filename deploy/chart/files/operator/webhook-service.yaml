# The API server calls the admission webhooks through this Service. Any replica can respond.
apiVersion: v1
kind: Service
metadata:
  name: nodewright-operator-webhook
  namespace: nodewright # lets an overlay's namespace also apply to the webhooks' Service reference
  labels:
    app.kubernetes.io/name: nodewright-operator
spec:
  selector:
    app.kubernetes.io/name: nodewright-operator
  ports:
    - name: webhooks
      port: 443
      targetPort: webhooks
