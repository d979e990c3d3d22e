apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - store.yaml
  - renderer.yaml
images:
  - name: roster
    newName: registry.example.org/roster
    newTag: 0.6.0
